-- Keeps a job's new run from emptying the output of its earlier runs, by opening a file in the mode
-- "w" once more. A file that the script only rewrites as a whole, such as a status, is no output.
local mistakes = require "sediment.base.mistakes"

local WOULD_EMPTY = 'the job cannot resume, since the mode "w" would empty %s, which has committed '
  .. 'output; use the mode "a"'

local PATHS_MAX = 1000 -- A script may create a file for each record. A new run repeats the first.

---@class sediment.job.truncations
---@field modes table<string, "w"|"a"> the last mode of each path that was opened in the mode "w"
---@field count integer of those
---@field guarded table<sediment.job.files, table<string, true>> paths and commands, by job
local Truncations = {}
Truncations.__index = Truncations

---@return sediment.job.truncations
function Truncations.new()
  local guarded = setmetatable({}, { __mode = "k" })
  return setmetatable({ modes = {}, count = 0, guarded = guarded }, Truncations)
end

--- Call it after the script has opened an output.
---@param path string
---@param truncates boolean
function Truncations:note_open(path, truncates)
  if not self.modes[path] then
    if not truncates or self.count == PATHS_MAX then return end
    self.count = self.count + 1
  end
  self.modes[path] = truncates and "w" or "a"
end

--- Protects these names, and the files that were emptied and then appended to.
---@param job sediment.job.files
---@param open_names string[]
function Truncations:protect(job, open_names)
  local names = self.guarded[job] or {}
  for _, name in ipairs(open_names) do names[name] = true end
  for path, mode in pairs(self.modes) do
    if mode == "a" then names[path] = true end
  end
  self.guarded[job] = names
end

---@param job sediment.job.files
function Truncations:release(job) self.guarded[job] = nil end

local function is_protected(self, name)
  for _, names in pairs(self.guarded) do
    if names[name] then return true end
  end
  return false
end

local function reject(name) error(mistakes.note(WOULD_EMPTY:format(name)), 0) end

--- Opens a file in a mode that empties it. Raises instead if it is protected and has contents.
---@param open function
---@return file*?, string?, integer?
function Truncations:open(open, path, mode)
  if not is_protected(self, path) then return open(path, mode) end
  local probe, message, number = open(path, "a") -- The mode "r" would block on a FIFO.
  if not probe then return nil, message, number end
  if (probe:seek "end" or 0) > 0 then
    probe:close()
    reject(path)
  end
  for _, names in pairs(self.guarded) do names[path] = nil end
  local file
  file, message, number = open(path, mode)
  probe:close()
  return file, message, number
end

--- Raises if the command is protected, since it may be `gzip > FILE`.
---@param command string
function Truncations:check_command(command)
  if is_protected(self, command) then reject(("a file of the command '%s'"):format(command)) end
end

return Truncations
