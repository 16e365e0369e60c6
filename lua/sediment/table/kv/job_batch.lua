-- A job's batch of records. Within one, a kv on a cluster is updated by its first read, and then
-- only if this process has written to its topic. It applies to the coroutine that runs the job, so
-- the rest of the program still reads current values.
local core = require "sediment.core"

-- A script may be waiting for a key that another process will write.
local LONGEST_MS = 1000
local WEAK_KEYS, MAIN = { __mode = "k" }, {}

local running = setmetatable({}, WEAK_KEYS) -- the batch of each coroutine

---@class sediment.table.batch
---@field updates table<table, { writes: integer, until_ms: number }> the last of each table
local Batch = {}
Batch.__index = Batch

---@return sediment.table.batch
function Batch.new() return setmetatable({ updates = setmetatable({}, WEAK_KEYS) }, Batch) end

--- The batch that the caller is part of.
---@return sediment.table.batch?
function Batch.current() return running[coroutine.running() or MAIN] end

local function leave(thread, outer, ok, ...)
  running[thread] = outer
  if not ok then error((...), 0) end
  return ...
end

--- Calls `f(...)` as a part of this batch.
---@param f function
---@return ...
function Batch:call(f, ...)
  local thread = coroutine.running() or MAIN
  local outer = running[thread]
  running[thread] = self
  return leave(thread, outer, pcall(f, ...))
end

--- Begins the next batch.
function Batch:renew()
  for tbl in pairs(self.updates) do self.updates[tbl] = nil end
end

--- Calls `update(tbl)` unless the batch can do without, and returns as that.
---@param tbl table
---@param update fun(tbl: table): true?, string?, string?
---@return true?, string?, string?
function Batch:update(tbl, update)
  local last, writes = self.updates[tbl], tbl.log.own_writes(tbl.name)
  local is_recent = last and core.monotonic_ms() < last.until_ms
  if is_recent and last.writes == writes then return true end
  local done, message, code = update(tbl)
  if not done then return nil, message, code end
  self.updates[tbl] = { writes = writes, until_ms = core.monotonic_ms() + LONGEST_MS }
  return true
end

return Batch
