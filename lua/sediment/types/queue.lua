---@meta
-- Annotations (LuaCATS) for store:queue (docs/queues.md). Nothing requires this file.

---@class sediment.store
local store = {}

---@class sediment.queue_options
---@field group string each group gets every record
---@field lease_ms? integer|string until an unfinished task is offered again; default 30 s
---@field attempts? integer deliveries before a record becomes a dead letter; default 20
---@field backoff_ms? integer|string the pause after the first failure; default 1 s
---@field max_pending? number tasks that may be leased or await a retry; default 1,000
---@field dead_letter? string a topic; default TOPIC.GROUP.dead
---@field on_corrupt? "fail"|"skip"

---Opens a group's work queue on a topic.
---@param topic string
---@param options sediment.queue_options
---@return sediment.queue? queue, string? message, sediment.code? code
function store:queue(topic, options) end

return store
