-- The conditions that a mirror warns about. Each is logged when it arises, and stays in the
-- mirror's stats for as long as it holds.

---@class sediment.mirror.warnings
---@field messages table<string, string> by the name of the condition
---@field is_changed boolean since they were published
local Warnings = {}
Warnings.__index = Warnings

---@return sediment.mirror.warnings
function Warnings.new() return setmetatable({ messages = {}, is_changed = true }, Warnings) end

---@param name string
---@param message? string nil once the condition has ended
---@param notices string[] receives a new message
function Warnings:set(name, message, notices)
  if self.messages[name] == message then return end
  self.messages[name], self.is_changed = message, true
  if message then table.insert(notices, "warning: " .. message) end
end

--- Sets `stats.warnings`, and returns whether they have changed.
---@param stats table
---@return boolean
function Warnings:publish(stats)
  if not self.is_changed then return false end
  stats.warnings, self.is_changed = {}, false
  for _, message in pairs(self.messages) do table.insert(stats.warnings, message) end
  table.sort(stats.warnings)
  return true
end

return Warnings
