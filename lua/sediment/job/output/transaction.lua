-- An attempt of store:transaction in an exactly-once job. It becomes a part of the job's commit,
-- which then depends on the keys and ranges that it has read.
local access = require "sediment.table.rules.access"
local bypass = require "sediment.base.bypass"
local claims = require "sediment.consumer.claims"
local conditions = require "sediment.job.output.conditions"
local freshness = require "sediment.table.kv.freshness"
local ranges = require "sediment.transaction.ranges"
local tables = require "sediment.job.output.table"
local transaction = require "sediment.transaction"
local usage = require "sediment.base.usage"
local view_reads = require "sediment.table.rules.view_reads"

local Attempt = { signature = access.JOB_TRANSACTION }
Attempt.__index = Attempt

function Attempt:enlist(method, given)
  if not given.real then
    if method == "get" then return given end -- The script has opened its store itself.
    usage.reject(method, 1, "a table of the job's store expected")
  end
  if given.real.closed then usage.raise "use after close: the table is closed" end
  self.tables[given.real] = self.tables[given.real]
    or { of_job = given, keys = {}, ranges = {} }
  return given.real
end

-- As outside a job, a transaction sees all that was committed before it.
local function start_reading(use, tbl)
  use.of_job.target.is_read = true
  local is_checked = tbl.log.has_conditional_append and not tbl.time
  if tbl.is_current and not is_checked then return freshness.update(tbl) end
  if use.since or not is_checked then return true end
  if not tbl:is_inside() then
    local count, message, code = tbl.read_on(tbl)
    if not count then return nil, message, code end
    use.of_job.unreported = use.of_job.unreported + count
  end
  use.since = conditions.positions(tbl)
  return true
end

local function read(self, use, tbl, key, is_in_range)
  local view = use.of_job.view
  if not use.since then conditions.note(use.of_job) end
  local value, offset, _, p, deadline = view:find(key, self)
  if use.since and not view:own(key) and access.covers(tbl, key) then
    use.keys[key] = use.keys[key] or {
      tbl = tbl, since = use.since, key = key, offset = offset, partition = p,
      deadline = deadline,
    }
    if is_in_range then use.keys[key].is_in_range = true end
  end
  return value
end

-- The results of a read, unless the table is a view that could have made it wrong.
local function confirmed(tbl, key, result)
  local message, code = view_reads.problem(tbl, key)
  if message then return nil, message, code end
  return true, result
end

function Attempt:get(tbl, key)
  local use = self.tables[tbl]
  if not use then return confirmed(tbl, key, (access.private_value(tbl, key))) end
  local done, message, code = start_reading(use, tbl)
  if not done then return nil, message, code end
  return confirmed(tbl, key, read(self, use, tbl, key))
end

function Attempt:range(tbl, options)
  local use = self.tables[tbl]
  local done, message, code = start_reading(use, tbl)
  if not done then return nil, message, code end
  if not use.since then conditions.note(use.of_job) end
  message, code = view_reads.problem(tbl)
  if message then return nil, message, code end
  local iterator = use.of_job.view:range(options, {
    get = function(key) return read(self, use, tbl, key, true) end,
    advance = ranges.track(use.ranges, tbl, options),
  })
  return true, view_reads.each_step(tbl, iterator)
end

function Attempt:write(tbl, key, text, options)
  local method = text == nil and "delete" or "put"
  return tables.write(self.tables[tbl].of_job, method, key, text, options)
end

function Attempt:modify(tbl, key, change)
  return tables.modify(self.tables[tbl].of_job, tbl, key, change, self)
end

function Attempt:append(topic, ...)
  if type(topic) ~= "table" or topic.outbox ~= self.outbox or not topic.append then
    usage.reject("append", 1, "a topic of the job's store expected")
  end
  return topic:append(...)
end

function Attempt:note_failure(message, code)
  self.outbox:note_failure("transaction", nil, message, code)
end

function Attempt:has_written() return self.outbox.length > self.length end
function Attempt.is_stale() return false end

function Attempt.commit_offsets()
  return nil, "commit_offsets: an exactly_once job commits only its own offsets", "unsupported"
end

-- A job with a checkpoint only warns when a table that it merely reads has changed.
local function depend(self, use)
  local outbox, target = self.outbox, use.of_job.target
  local is_written = outbox:has_written(target, self.length)
  local function add(condition, is_overwritten)
    local can_stop = outbox.owns_tables or is_written and is_overwritten
    condition.only_warns = not can_stop
    if not (condition.only_warns and target.has_skew) then outbox:depend(condition) end
  end
  for key, condition in pairs(use.keys) do
    add(condition, condition.is_in_range or target.versions[key])
  end
  for _, range in ipairs(ranges.merged(use.ranges)) do
    add({ tbl = range.tbl, since = use.since, low = range.low, high = range.high }, true)
  end
  if is_written or outbox.owns_tables then target.is_written = true end
end

function Attempt:commit()
  self.is_committed = true
  if not self:has_written() then return true end -- Nothing depends on its reads.
  for _, use in pairs(self.tables) do
    if use.since then depend(self, use) end
  end
  return true
end

function Attempt:close()
  claims.leave(self.outbox.transactions, self, self.is_committed)
  if not self.is_committed then self.outbox:truncate(self.length, self.bytes) end
  self.outbox.on_full = self.on_full
end

return transaction.method(function(store)
  local outbox = store.outbox
  bypass.check_nesting(outbox.transactions)
  local length, bytes, on_full = outbox:savepoint()
  local attempt = setmetatable({
    outbox = outbox, length = length, bytes = bytes, on_full = on_full, tables = {},
    now = outbox.now(), deadline = math.huge, -- It is the instant of its reads.
  }, Attempt)
  claims.enter(outbox.transactions, attempt)
  return attempt
end)
