-- The result of a call whose store was closed while it waited.

---@return nil
---@return string message
---@return sediment.code code
return function() return nil, "the store was closed", "closed" end
