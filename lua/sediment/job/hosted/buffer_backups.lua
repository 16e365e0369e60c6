-- Copies of the buffers of a script's files, as of the last record.
--
-- A call that fails drops a file's whole buffer, and the script cannot restore the output of
-- earlier records. It may not even see that call: io.popen flushes every file of the process. So
-- the job appends its copy instead. That is safe only for a file of the mode "a".
local core = require "sediment.core"

local DROPPED_BYTES_MAX = 1024 * 1024 -- Ticks may write, and drop, more during a long wait.

---@class sediment.job.buffer_backups
---@field by_file table<file*, userdata> core.poll_streams updates those of the tracked files
---@field dropped table<string, string> the output that is yet to be appended, by path
local BufferBackups = {}
BufferBackups.__index = BufferBackups

---@return sediment.job.buffer_backups
function BufferBackups.new()
  return setmetatable({ by_file = setmetatable({}, { __mode = "k" }), dropped = {} }, BufferBackups)
end

--- Gives the file a backup if it has none, and updates that.
---@param file file*
function BufferBackups:save(file)
  self.by_file[file] = self.by_file[file] or core.new_stream_backup()
  core.save_stream_backup(self.by_file[file], file)
end

---@param file file*
function BufferBackups:remove(file) self.by_file[file] = nil end

--- Call it once the file's buffer was dropped. Returns whether its backup will be appended.
---@param file file*
---@param path string
---@return boolean
function BufferBackups:restore(file, path)
  local backup, earlier_text = self.by_file[file], self.dropped[path] or ""
  self:remove(file)
  local text = backup and core.read_stream_backup(backup) or ""
  if text == "" or #earlier_text > DROPPED_BYTES_MAX then return false end
  self.dropped[path] = earlier_text .. text
  return true
end

---@return boolean
function BufferBackups:has_dropped() return next(self.dropped) ~= nil end

--- Appends the dropped output. Returns why some of it is left.
---@return string?
function BufferBackups:write_dropped()
  local last_reason
  for path, text in pairs(self.dropped) do
    local reason, rest = core.append_to_file(path, text)
    self.dropped[path] = rest
    last_reason = reason or last_reason
  end
  return last_reason
end

function BufferBackups:forget_dropped() self.dropped = {} end

return BufferBackups
