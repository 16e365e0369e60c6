-- Two topics with different policies, two jobs and a watcher.
--     lua examples/sensors.lua [store folder]
--   readings    everything the sensors say; kept for a day                        cleanup_policy = "delete"
--   latest      the last reading of each sensor; a tombstone when one is removed   cleanup_policy = "compact"
local sediment = require "sediment"

local folder = arg[1] or (arg[0]:match "^(.*/)" or "./") .. "data/sensors-store"
local MINUTE, DAY = 60000, 86400000

-- background = false: retention and compaction happen when the script says so. A service leaves it out, and a thread does them.
local store = assert(sediment.open(folder, { background = false }))
local readings = assert(store:topic("readings", { retention_ms = "1d" }))
local latest = assert(store:topic("latest", { cleanup_policy = "compact", delete_retention_ms = "1h" }))

-- Calls `handle` with each reading that the job `name` has not seen. After a crash, a job without
-- tables can get the last ones again.
local function run_job(name, tables, handle)
  local job = assert(store:job {
    group = name, topics = { "readings" }, tables = tables,
    on_record = function(record, db)
      if not record.key or not tonumber(record.value or "") then return end
      handle(record.key, record.value, record.timestamp, db)
    end,
  })
  assert(job:wait())
  print(("%s: %d new records"):format(name, job:stats().records))
  assert(job:close())
end

-- Four hours of readings, one a minute and sensor, up to now.
local now = os.time() * 1000
for minute = 239, 0, -1 do
  for i, sensor in ipairs { "attic", "boiler", "cellar" } do
    local celsius = 15 * i + 10 * math.sin(minute / 40)
    assert(readings:append(sensor, ("%.1f"):format(celsius), { timestamp = now - minute * MINUTE }))
  end
end
print(("readings: offsets %.0f to %.0f in %d segments"):format(readings:earliest(), readings:latest(), #readings:segments()))

-- One job keeps `latest` current, another counts alarms.
run_job("latest", { latest = { coalesce = false } }, function(sensor, celsius, timestamp, db)
  local _, _, known = db.latest:entry(sensor)         -- a late reading must not replace a newer one
  if timestamp >= (known or 0) then assert(db.latest:put(sensor, celsius, { timestamp = timestamp })) end
end)
local alarms = 0
run_job("alarm", nil, function(_, celsius)
  if tonumber(celsius) > 54 then alarms = alarms + 1 end
end)
print(("alarm: %d readings above 54 degrees"):format(alarms))

-- The state. A sensor that is taken down gets a record without a value: a tombstone.
local newest = assert(store:kv "latest")
local watcher, shown = newest:watch(), {}
local function show(sensor, celsius)
  print(("latest: %s %s"):format(sensor, celsius or "removed, was " .. shown[sensor]))
  shown[sensor] = celsius
end
for sensor, celsius in newest:range() do show(sensor, celsius) end
assert(newest:delete "attic")
show(assert(watcher:poll(0)))
assert(watcher:close())

-- Compaction leaves the last record of each sensor, and the tombstone until delete.retention.ms is over.
assert(latest:roll())
local report = assert(latest:compact { force = true })
print(("latest: %d records read, %d kept"):format(report.records_read, report.records_written))

-- Anything that goes by time can be told what time it is: two days on, the readings and the tombstone are gone.
report = assert(store:maintain { now = now + 2 * DAY })
print(("two days later: %d segments of readings deleted, %d tombstone removed"):format(report.segments, report.tombstones_removed))
print(("readings: offsets %.0f to %.0f"):format(readings:earliest(), readings:latest()))
assert(store:close())
