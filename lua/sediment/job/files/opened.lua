-- The files and pipes that a script has open, and the failures of their writes, flushes and
-- closes. Every call that can write to one of them goes through this class, so a failure counts
-- even if the script ignores it.
local Truncations = require "sediment.job.files.truncations"
local core = require "sediment.core"

local io_type, jit = io.type, rawget(_G, "jit")
local close_file = getmetatable(io.stdout).__index.close
local close_pipe = core.close_pipe or close_file

local ECHILD, ENFILE, EMFILE, ENOSPC, EDQUOT = 10, 23, 24, 28, 122

---@class sediment.job.opened_file
---@field name string its path or its command
---@field mode string
---@field is_pipe boolean
---@field is_output boolean
---@field is_written? boolean since its last flush
---@field is_new? boolean an output pipe that `close_dropped_pipes` has not seen
---@field owner? sediment.job.script_calls while the record that has opened this pipe is handled
---@field is_broken? boolean a write to this pipe has failed, so its status would add nothing

---@class sediment.job.opened_files
---@field entries table<file*, sediment.job.opened_file> weak
---@field failures integer
---@field last_failure? string
---@field last_mistake integer the value of `failures` after the last one that a retry would repeat
---@field callers table<sediment.job.script_calls, true> weak; those of the script's runs
---@field has_new_pipe? boolean
---@field truncations sediment.job.truncations
---@field senders table<sediment.job.files, true> the jobs that are in a call of `on_batch`
local OpenedFiles = {}
OpenedFiles.__index = OpenedFiles

local WEAK_KEYS = { __mode = "k" }

---@return sediment.job.opened_files
function OpenedFiles.new()
  local entries, senders = setmetatable({}, WEAK_KEYS), setmetatable({}, WEAK_KEYS)
  return setmetatable({
    entries = entries, senders = senders, failures = 0, last_mistake = 0,
    truncations = Truncations.new(), callers = setmetatable({}, WEAK_KEYS),
  }, OpenedFiles)
end

local function note_failure(self, format, ...)
  self.failures, self.last_failure = self.failures + 1, format:format(...)
end

local function note_failure_of(self, entry, format, ...)
  if not entry.owner then return note_failure(self, format, ...) end
  entry.owner:note_failed_pipe(format:format(...))
end

local function note_failed_write(self, entry, reason)
  entry.is_broken = entry.is_pipe
  if not entry.is_output then reason = "it is not open for writing" end
  note_failure_of(self, entry, "cannot write to a file that the script opened: %s (%s)", reason,
    entry.name)
  if not entry.is_output then self.last_mistake = self.failures end
end

-- ---- opening ----

local function is_output_mode(mode) return type(mode) == "string" and mode:find "[wa+]" ~= nil end

local function is_truncating_mode(mode) return type(mode) == "string" and mode:sub(1, 1) == "w" end

local function add(self, file, name, mode, is_pipe)
  self.entries[file] =
    { name = tostring(name), mode = mode, is_pipe = is_pipe, is_output = is_output_mode(mode) }
  return file
end

local function open_once(self, open, path, mode)
  if is_truncating_mode(mode) then return self.truncations:open(open, path, mode) end
  return open(path, mode)
end

--- Calls `io.open`, and adds the file.
---@param open function
---@return file*?, string?, integer?
function OpenedFiles:open(open, path, mode)
  local file, message, number = open_once(self, open, path, mode)
  -- A script may leave its files to the collector, which does not know that descriptors are scarce.
  if number == EMFILE or number == ENFILE then
    collectgarbage()
    file, message, number = open_once(self, open, path, mode)
  end
  if file then
    if is_output_mode(mode) then self.truncations:note_open(path, is_truncating_mode(mode)) end
    return add(self, file, path, mode or "r", false)
  end
  if number == ENOSPC or number == EDQUOT then
    note_failure(self, "cannot create a file that the script needs: %s", message)
  end
  return nil, message, number
end

--- Calls `io.popen`, and adds the pipe.
---@param popen function
---@return file*?, string?, integer?
function OpenedFiles:popen(popen, command, mode)
  self:flush_all() -- io.popen would flush them, and ignore the result.
  if is_truncating_mode(mode) then self.truncations:check_command(command) end
  local file, message, number = popen(command, mode)
  if not file then return nil, message, number end
  add(self, file, command, mode or "r", true)
  local entry = self.entries[file]
  if not entry.is_output then return file end
  entry.is_new, self.has_new_pipe = true, true
  for caller in pairs(self.callers) do
    if caller:adopt_pipe(self) then entry.owner = caller end
  end
  return file
end

-- ---- the methods of a file that is in `entries` ----

---@param file file*
---@return file*?, string?, integer?
function OpenedFiles:write(file, ...)
  local entry = self.entries[file]
  entry.is_written = true
  local is_written, reason, number = core.write_stream(file, ...)
  if is_written then return file end
  note_failed_write(self, entry, reason)
  return nil, reason, number
end

---@param file file*
---@return true?, string?, integer?
function OpenedFiles:flush(file)
  local entry = self.entries[file]
  if not (entry and entry.is_output) then return true end
  entry.is_written = false
  local is_flushed, reason, number = core.flush_stream(file)
  if is_flushed then return true end
  note_failed_write(self, entry, reason)
  return nil, reason, number
end

--- Call it before a method that may flush, and would hide the failure: `read`, `lines`, `seek` or
--- `setvbuf`.
---@param file file*
function OpenedFiles:flush_if_written(file)
  local entry = self.entries[file]
  if entry and entry.is_written then self:flush(file) end
end

local function note_failed_close(self, entry, reason, status)
  if entry.is_broken then return end -- Otherwise it could fail a later job of the script.
  local has_status = reason == "exit" or reason == "signal"
  local is_in_batch = next(self.senders) ~= nil
  -- nginx takes the status of a command that ends before `close`. Only a batch that has written to
  -- it needs that proof. A command that is only read matters only to a batch.
  local lacks_status = not has_status and status == ECHILD
  if lacks_status and not (is_in_batch and entry.is_output) then return end
  if not (is_in_batch or entry.is_output) then return end
  if has_status then
    return note_failure_of(self, entry, "a command that the script started has ended with %s %d",
      reason, status)
  end
  note_failure_of(self, entry, "cannot close a file that the script opened: %s (%s)", reason,
    entry.name)
end

---@param file file*
---@return true?, string?, integer?
function OpenedFiles:close(file)
  local entry = self.entries[file]
  local is_flushed, flush_reason, flush_number = self:flush(file)
  self.entries[file] = nil
  local is_closed, reason, status = (entry.is_pipe and close_pipe or close_file)(file)
  if not is_closed then
    note_failed_close(self, entry, reason, status)
    return nil, reason, status
  end
  if not is_flushed then return nil, flush_reason, flush_number end
  if entry.is_pipe then return true, reason, status end
  return true
end

--- Closes a file that the script has dropped. Nobody awaits the status of a command that was read.
---@param file file*
function OpenedFiles:collect(file)
  local entry = self.entries[file]
  if not entry or io_type(file) ~= "file" then return end
  if entry.is_output or not entry.is_pipe then self:close(file) end
end

-- ---- all files ----

function OpenedFiles:flush_all()
  for file in pairs(self.entries) do self:flush(file) end
end

local function find(self, matches)
  for file, entry in pairs(self.entries) do
    if io_type(file) == "file" and matches(entry) then return entry end
  end
end

--- Closes the output pipes that the script has opened since the last call and has dropped, because
--- only that shows whether their commands succeed.
function OpenedFiles:close_dropped_pipes()
  if not self.has_new_pipe then return end
  local is_any_open = false
  for _, entry in pairs(self.entries) do
    if entry.is_new then is_any_open = true end
    entry.is_new = nil
  end
  self.has_new_pipe = false
  if is_any_open then collectgarbage() end
end

--- Call it when the record that has opened some pipes ends.
---@param owner sediment.job.script_calls
function OpenedFiles:release_pipes(owner)
  self:close_dropped_pipes()
  for file, entry in pairs(self.entries) do
    if entry.owner == owner then
      if entry.is_broken then self:close(file) end
      entry.owner = nil
    end
  end
end

--- Closes the outputs that an earlier run has left to the collector. A deleted file would
--- otherwise keep its disk full.
function OpenedFiles:close_dropped()
  if not find(self, function(entry) return entry.is_output end) then return end
  if jit then jit.flush() end -- Compiled code can refer to them.
  collectgarbage()
end

---@param path string
---@return boolean
function OpenedFiles:has_open(path)
  return find(self, function(entry) return entry.is_output and entry.name == path end) ~= nil
end

-- A command may be `gzip > FILE`, so a pipe counts too.
local function truncates(entry) return is_truncating_mode(entry.mode) end

--- Returns the names of the files that the script still has open in the mode "w".
---@return string[]
function OpenedFiles:truncating_names()
  local names = {}
  if not find(self, truncates) then return names end
  collectgarbage() -- A call that has failed may have dropped one.
  for file, entry in pairs(self.entries) do
    if io_type(file) == "file" and truncates(entry) then table.insert(names, entry.name) end
  end
  return names
end

return OpenedFiles
