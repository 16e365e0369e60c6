-- A job with windows, and the status that a mirror from a cluster keeps beside its input.
local Status = require "sediment.mirror.engine.status"
local core = require "sediment.core"

local mirrored = {}

--- Publishes the status of a mirror that has just started. With `is_complete`, it has ended a pass.
function mirrored.report(store, topic, is_complete, changes)
  assert(store:topic "__sediment_mirrors"
    or store:topic("__sediment_mirrors", { cleanup_policy = "compact" }))
  local status = Status.new(store, "target", {
    name = changes and changes.name or "edge", topic = topic, target_topic = topic,
    source = { path = "kafka://cluster:9092" }, target = { path = "store" },
  })
  status:read()
  if is_complete then status:complete_pass(core.now(store)) end
  local stats = { name = "edge", state = "stopped", lag = 0, success_ms = core.now(store) }
  for name, value in pairs(changes or {}) do stats[name] = value end
  status:write(stats)
end

--- Counts the records of each minute after `start` in the table `minute_counts`.
function mirrored.script(topics, start, idle_ms)
  local function count(n) return (n or 0) + 1 end
  local function close(_, n, from, _, db)
    assert(db.minute_counts:put(math.floor((from - start) / 60000), n))
  end
  local function fail(record) error("late: " .. record.timestamp - start) end
  return {
    group = "minutes", topics = topics, order = "timestamp", idle_ms = 1,
    tables = { minute_counts = {} },
    windows = { minutes = {
      size_ms = "1m", grace_ms = 0, idle_ms = idle_ms, on_close = close, on_late = fail,
    } },
    on_record = function(record, db) db.minutes:add("all", record, count) end,
  }
end

return mirrored
