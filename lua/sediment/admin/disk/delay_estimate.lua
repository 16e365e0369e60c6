-- How much more a queue's state holds once its first delayed records are due. It has a copy of
-- each until then.
local Scheduler = require "sediment.scheduler"
local State = require "sediment.queue.state"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"
local write_rate = require "sediment.admin.disk.write_rate"

local delay_estimate = {}

local HOUR = 3600000
local MARGIN = 1.25 -- for a rate that varies

--- Delays within a factor of two, so that many short ones do not hide a few long ones.
---@class sediment.delay_class
---@field bytes number
---@field delays number their sum, weighted by bytes
---@field times number the same for the timestamps

---@param state sediment.queue.state
---@return table<number, sediment.delay_class>
---@return number newest timestamp
local function classes_of(state)
  local classes, newest = {}, 0
  for key, text in state.table:range { prefix = layout.DELAYED } do
    local time = layout.decode_task(text, state.topic_name)[1].timestamp
    if time < 0 then time = core.now(state.store) end
    local delay = math.max(1, layout.due_of(layout.DELAYED, key) - time)
    local id, bytes = math.floor(math.log(delay, 2)), write_rate.record_bytes(key, text) + 0.0
    local class = classes[id] or { bytes = 0, delays = 0, times = 0 }
    class.bytes, class.delays = class.bytes + bytes, class.delays + bytes * delay
    classes[id], class.times, newest = class, class.times + bytes * time, math.max(newest, time)
  end
  return classes, newest
end

--- Until a worker reaches them, delays are only in the queue's topic.
---@param store sediment.store
---@param name string
---@return boolean
local function may_await(store, name)
  local topic, now, found = core.peek_topic(store, name), core.now(store), false
  local stats = topic and topic:stats()
  for p, its in pairs(stats and stats.partitions or {}) do
    local function sample(range)
      for _, _, _, _, headers in topic:records(range) do -- luacheck: ignore 512
        found = found or (layout.delay_of { headers = headers } or 0) > now
        return
      end
    end
    local code = write_rate.each_stride(p, write_rate.start_of(its), its.log_end_offset, sample)
    if code or found then return true end
  end
  return false
end

---@class sediment.delay_estimate
---@field bytes number of uncompressed records
---@field kind? "extrapolated"|"unknown" nil if they have stopped accumulating

---@param store sediment.store
---@param queue { topic: string, group: string }
---@return sediment.delay_estimate
function delay_estimate.of(store, queue)
  local state = errors.catch(State.open, store, queue.topic, queue.group, Scheduler.blocking)
  if not state then return { bytes = 0, kind = "unknown" } end
  local classes, newest = errors.catch(classes_of, state)
  state:close()
  if not classes then return { bytes = 0, kind = "unknown" } end
  local bytes, is_unknown = 0, not next(classes) and may_await(store, queue.topic)
  for _, class in pairs(classes) do
    -- At a steady rate, the records have been arriving for twice their mean age.
    local delay, span = class.delays / class.bytes, 2 * (newest - class.times / class.bytes)
    if span < math.min(HOUR, delay / 4) then
      is_unknown = true
    elseif span < delay then
      bytes = bytes + class.bytes * (MARGIN * delay / span - 1)
    end
  end
  local kind = is_unknown and "unknown" or bytes > 0 and "extrapolated" or nil
  return { bytes = bytes, kind = kind }
end

return delay_estimate
