-- The modes `paused` and `latest`. They are saved with the counts, on which every take depends.
local Edit = require "sediment.queue.state.edit"

local modes = {}

---@param edit sediment.queue.edit
---@param name "paused"|"latest"
---@param is_on boolean
function modes.set(edit, name, is_on)
  if edit:read_counts()[name] ~= is_on then edit:set_count(name, is_on) end
end

---@param state sediment.queue.state
---@param is_paused boolean
---@return true
function modes.set_paused(state, is_paused)
  Edit.run(state, modes.set, "paused", is_paused)
  state:flush()
  return true
end

return modes
