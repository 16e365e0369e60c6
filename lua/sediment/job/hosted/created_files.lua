-- Removes the empty files that a script's top level has created during its check.
--
-- The master of nginx runs that check, often as root. The workers run the top level again as
-- another user, and could not open a file that root has created.
local core = require "sediment.core"

---@class sediment.job.created_files
---@field paths? table<string, true> during a check
local CreatedFiles = {}
CreatedFiles.__index = CreatedFiles

---@return sediment.job.created_files
function CreatedFiles.new() return setmetatable({}, CreatedFiles) end

function CreatedFiles:begin_check() self.paths = {} end

--- Call it before the script opens an output.
---@param path any
function CreatedFiles:note_output(path)
  local is_new = self.paths and type(path) == "string" and not core.real_path(path)
  if is_new then self.paths[path] = true end
end

local function is_empty(path)
  local file = io.open(path)
  if not file then return false end
  local size = file:seek "end"
  file:close()
  return size == 0
end

--- A file stays if the script keeps it open, as in a global. The workers then inherit it.
---@param opened sediment.job.opened_files
function CreatedFiles:end_check(opened)
  local paths = assert(self.paths)
  self.paths = nil
  if not next(paths) then return end
  collectgarbage() -- This closes the files that the script has not kept.
  for path in pairs(paths) do
    if not opened:has_open(path) and is_empty(path) then os.remove(core.real_path(path)) end
  end
end

return CreatedFiles
