-- How much a queue's state holds while a destination is down, and every task awaits a retry.
local Scheduler = require "sediment.scheduler"
local State = require "sediment.queue.state"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"
local write_rate = require "sediment.admin.disk.write_rate"

local PER_TASK = 200

local function counts_of(store, queue)
  local state = State.open(store, queue.topic, queue.group, Scheduler.blocking)
  local text = errors.catch(state.table.get, state.table, layout.COUNTS)
  state:close()
  return layout.decode_counts(text)
end

-- The state's copies are not compressed, so records are sampled too.
local function records_of(topic)
  local stats = topic and topic:stats()
  local size, count, sampled, samples = 0, 0, 0, 0
  for p, its in pairs(stats and stats.partitions or {}) do
    local first = write_rate.start_of(its)
    size, count = size + its.size, count + its.log_end_offset - first
    write_rate.each_stride(p, first, its.log_end_offset, function(range)
      for _, key, value, _, headers in topic:records(range) do -- luacheck: ignore 512
        sampled, samples = sampled + write_rate.record_bytes(key, value, headers), samples + 1
        return
      end
    end)
  end
  return count, math.max(size / math.max(count, 1), sampled / math.max(samples, 1))
end

--- Options beyond the defaults count only as far as the topic has records for them.
---@param store sediment.store
---@param queue { topic: string, group: string }
---@return number bytes
return function(store, queue)
  local counts = errors.catch(counts_of, store, queue) or layout.decode_counts()
  local max_pending = math.max(counts.max_pending, layout.MAX_PENDING)
  local count, each = records_of(core.peek_topic(store, queue.topic))
  local per_task = math.max(1, math.min(counts.max, layout.TASK_BYTES / math.max(each, 1)))
  local records = math.max(layout.MAX_PENDING, math.min(count, max_pending * per_task))
  return records * each + math.min(records, max_pending) * PER_TASK
end
