---@meta
-- Annotations (LuaCATS) for store:queue (docs/queues.md). Nothing requires this file.

---@class sediment.store
local store = {}

---@class sediment.queue_options: sediment.format_options
---@field group string each group gets every record
---@field lease_ms? integer|string until an unfinished task is offered again; default 30 s
---@field attempts? integer deliveries before a record becomes a dead letter; default 20
---@field backoff_ms? integer|string the pause after the first failure; default 1 s
---@field max_pending? number tasks that may be leased or await a retry; default 1,000
---@field dead_letter? string a topic; default TOPIC.GROUP.dead
---@field on_corrupt? "fail"|"skip"
---@field latest? boolean offer only each key's latest record; it is saved with the queue

---@class sediment.work_options
---@field max? integer records in a task
---@field concurrency? integer
---@field timeout_ms? number|string
---@field shutdown_ms? number|string
---@field time_limit_ms? number|string in the background, an attempt fails after this long

---@alias sediment.task_state "ready"|"delayed"|"leased"|"waiting"|"dead"
---@alias sediment.task_counts table<sediment.task_state, integer>

---@class sediment.task_selector
---@field key? string|number
---@field partition? integer with `offset`, `run` and `cancel` need it if there are several
---@field offset? integer
---@field state? sediment.task_state
---@field limit? number only for queue:tasks; default 1,000

---Opens a group's work queue on a topic.
---@param topic string
---@param options sediment.queue_options
---@return sediment.queue? queue, string? message, sediment.code? code
function store:queue(topic, options) end

return store
