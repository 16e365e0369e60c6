---@meta
-- Annotations (LuaCATS) for transactions. Nothing requires this file.

---@class sediment.store
local store = {}

---@class sediment.transaction_options
---@field sync? boolean return only when the commit is durable
---@field retries? integer how often the function runs again after a conflict; default 1000

---Runs `f`, and commits what it has written through `tx` as a whole (docs/key-value.md).
---@param f fun(tx: sediment.transaction): ...
---@param options? sediment.transaction_options
---@return true? committed
---@return any ... the results of `f`, or the message, the code and perhaps the outcome
function store:transaction(f, options) end

return store
