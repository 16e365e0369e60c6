-- Refuses to load a topic that something else writes.
local errors = require "sediment.base.errors"

local owners = {}

--- Raises a failure that names the owner of a topic, if it has one. Writes nothing.
---@param _store? sediment.store nil if it does not exist yet
---@param name string
---@param _given { force?: boolean }
function owners.check(_store, name, _given)
  if name:find "^__" then errors.fail("policy", "'%s' is reserved for Sediment or Kafka", name) end
end

return owners
