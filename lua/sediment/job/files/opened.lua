-- The outputs and pipes that a script has open, and the failures of their writes, flushes and
-- closes. Every call that can write to one of them goes through this class, so a failure counts
-- even if the script ignores it.
local core = require "sediment.core"

local io_type = io.type
local close_file = getmetatable(io.stdout).__index.close
local close_pipe = core.close_pipe or close_file

local ECHILD, ENFILE, EMFILE, ENOSPC, EDQUOT = 10, 23, 24, 28, 122

---@class sediment.job.opened_file
---@field name string its path or its command
---@field mode string
---@field is_pipe boolean
---@field is_output boolean
---@field is_written? boolean since its last flush

---@class sediment.job.opened_files
---@field entries table<file*, sediment.job.opened_file> weak
---@field failures integer
---@field last_failure? string
---@field senders table<sediment.job.files, true> the jobs that are in a call of `on_batch`
local OpenedFiles = {}
OpenedFiles.__index = OpenedFiles

local WEAK_KEYS = { __mode = "k" }

---@return sediment.job.opened_files
function OpenedFiles.new()
  local entries, senders = setmetatable({}, WEAK_KEYS), setmetatable({}, WEAK_KEYS)
  return setmetatable({ entries = entries, senders = senders, failures = 0 }, OpenedFiles)
end

local function note_failure(self, format, ...)
  self.failures, self.last_failure = self.failures + 1, format:format(...)
end

local function note_failed_write(self, entry, reason)
  note_failure(self, "cannot write to a file that the script opened: %s (%s)", reason, entry.name)
end

-- ---- opening ----

local function is_output_mode(mode) return type(mode) == "string" and mode:find "[wa+]" ~= nil end

local function add(self, file, name, mode, is_pipe)
  self.entries[file] =
    { name = tostring(name), mode = mode, is_pipe = is_pipe, is_output = is_output_mode(mode) }
  return file
end

--- Calls `io.open`, and adds the file if it is an output.
---@param open function
---@return file*?, string?, integer?
function OpenedFiles:open(open, path, mode)
  local file, message, number = open(path, mode)
  -- A script may leave its files to the collector, which does not know that descriptors are scarce.
  if number == EMFILE or number == ENFILE then
    collectgarbage()
    file, message, number = open(path, mode)
  end
  if file then return is_output_mode(mode) and add(self, file, path, mode, false) or file end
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
  local file, message, number = popen(command, mode)
  if not file then return nil, message, number end
  return add(self, file, command, mode or "r", true)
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
---@return file*?, string?, integer?
function OpenedFiles:flush(file)
  local entry = self.entries[file]
  if not (entry and entry.is_output) then return file end
  entry.is_written = false
  local is_flushed, reason, number = core.flush_stream(file)
  if is_flushed then return file end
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
  local has_status = reason == "exit" or reason == "signal"
  if not entry.is_output then
    -- A command that is only read matters only to a batch. nginx takes the status of one that ends
    -- before `close`, which is normal for it.
    local lacks_status = not has_status and status == ECHILD
    if lacks_status or not next(self.senders) then return end
  end
  if has_status then
    return note_failure(self, "a command that the script started has ended with %s %d", reason,
      status)
  end
  note_failure(self, "cannot close a file that the script opened: %s (%s)", reason, entry.name)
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
  if entry and entry.is_output and io_type(file) == "file" then self:close(file) end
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

---@param path string
---@return boolean
function OpenedFiles:has_open(path)
  return find(self, function(entry) return entry.name == path end) ~= nil
end

-- A command may be `gzip > FILE`, so a pipe counts too.
local function truncates(entry) return entry.mode:sub(1, 1) == "w" end

--- Returns the name of a file that the script still has open in the mode "w".
---@return string?
function OpenedFiles:find_truncating()
  if not find(self, truncates) then return nil end
  collectgarbage() -- A call that has failed may have dropped it.
  local entry = find(self, truncates)
  return entry and entry.name
end

return OpenedFiles
