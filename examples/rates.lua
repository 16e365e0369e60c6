-- A changelog and the state that it stands for: 27 years of euro exchange rates in a compacted topic, a record for each currency and day.
--     lua examples/rates.lua [store folder] [csv file]
--     lua examples/rates.lua --store kafka://host:port [csv file]
-- The first run replays the history. A later one appends the file's days after the topic's last one, and corrections of that day.
-- Source of the data: European Central Bank (data/README.md).
local here = arg[0]:match "^(.*/)" or "./"
package.path = here .. "?.lua;" .. package.path
local sediment = require "sediment"
local ecb = require "ecb"

if arg[1] == "--store" then table.remove(arg, 1) end
local folder = arg[1] or here .. "data/rates-store"
local csv = arg[2] or here .. "data/eurofxref-hist.csv.gz"

local store = assert(sediment.open(folder, { background = false }))
local topic = assert(store:topic("rates", {
  cleanup_policy = "compact",                -- of each currency the last record stays
  segment_bytes = "1MiB",                    -- small, so that there are several segments to look at
  segment_ms = "36500d",                     -- rolling goes by the records' time: the default would begin a segment every 7 days of history
  message_timestamp_after_max_ms = "36500d", -- the default refuses records that are an hour ahead of the clock; this one may be behind
}))

-- ------------------------------------------------------------------------------------------------------------------------- small helpers

local function grouped(n)                    -- 221702 -> "221,702"
  local text = ("%.0f"):format(n):reverse():gsub("%d%d%d", "%0,"):reverse()
  return (text:gsub("^,", ""))
end

local terminal = os.execute "test -t 1"
terminal = terminal == true or terminal == 0

local function progress(format, ...)         -- a line that overwrites itself, on a terminal only
  if not terminal then return end
  io.write("\r", format:format(...))
  io.flush()
end

local function show_segments(title)
  local bytes = 0
  print(("\n%s\n  base offset   records       bytes   state"):format(title))
  for _, s in ipairs(assert(topic:segments())) do
    print(("  %11s %9s %11s   %s"):format(grouped(s.base_offset), grouped(s.records), grouped(s.size), s.state))
    bytes = bytes + s.size
  end
  print(("  %33s   together"):format(grouped(bytes)))
end

-- ----------------------------------------------------------------------------------------------------------------- where did we stop?

local last_ms = -1                           -- the last day in the topic: compaction leaves the end of the log alone
if topic:latest() > topic:earliest() then
  for _, _, _, timestamp in topic:records { from = topic:latest() - 1 } do last_ms = timestamp end
end

local quoted = {}                            -- the rate of each currency, as of that day
local state = assert(store:kv "rates")
for currency, rate in state:pairs() do quoted[currency] = rate end

if last_ms < 0 then print("new store: " .. folder)
else print(("found store: %s: %d currencies up to %s"):format(folder, state:count(), ecb.day_of(last_ms))) end
state:close()

-- --------------------------------------------------------------------------------------------------------------------------------- ingest

-- One day is one batch. A batch is appended whole or not at all, so a run that was killed goes on with the right day. On a cluster that is
-- not so, and the bank may correct a rate, so the last stored day is read again and what differs is appended.
local brokers_compact = select(3, topic:segments()) == "unsupported"
local days, currencies = ecb.days(csv, last_ms - 1)
if not days then
  io.stderr:write(currencies, "\n")
  store:close()
  os.exit(1)
end

local function records_of(day)
  local records, tombstones = {}, 0
  for _, currency in ipairs(currencies) do
    local rate = day.rates[currency]
    if rate and (day.ms > last_ms or rate ~= quoted[currency]) then
      records[#records + 1] = { key = currency, value = rate, timestamp = day.ms }
      quoted[currency] = rate
    elseif quoted[currency] and not rate then -- it had a rate and has none today: no value, a tombstone
      records[#records + 1] = { key = currency, timestamp = day.ms }
      quoted[currency] = nil
      tombstones = tombstones + 1
    end
  end
  return records, tombstones
end

local corrections = days[1] and days[1].ms == last_ms and records_of(table.remove(days, 1)) or {}
if corrections[1] then
  assert(topic:append_batch(corrections))
  print(("corrected %s: %d rates"):format(ecb.day_of(last_ms), #corrections))
end

local began, appended, removed = os.clock(), 0, 0
for i, day in ipairs(days) do
  local records, tombstones = records_of(day)
  assert(topic:append_batch(records))
  appended, removed = appended + #records - tombstones, removed + tombstones
  if i % 500 == 0 then progress("%s  %s rates", ecb.day_of(day.ms), grouped(appended)) end
end
local ingest_seconds = os.clock() - began
if terminal and #days > 0 then print() end
print(("%s new days: %s rates and %d tombstones appended"):format(grouped(#days), grouped(appended), removed))

-- -------------------------------------------------------------------------------------------------------------------------------- compact

-- What is kept: the last record of each currency. Of one that ended it is the tombstone, which stays for delete.retention.ms (a day), so
-- that readers have time to hear of it.
local function compact()
  show_segments "segments"
  assert(topic:roll())                       -- the active segment is never compacted
  local report = assert(topic:compact { force = true })
  if report.partitions == 0 then
    print "\nnothing to compact"
  else
    show_segments(("compacted: %s records read, %s kept"):format(grouped(report.records_read), grouped(report.records_written)))
  end
  return report.seconds
end

local compact_seconds = 0
if brokers_compact then print "\nthe brokers run compaction" else compact_seconds = compact() end

-- -------------------------------------------------------------------------------------------------------------------------------- rebuild

-- The table catches up with the compacted topic, and lists its keys in order.
began = os.clock()
local rates = assert(store:kv "rates")
local rebuild_seconds = os.clock() - began

local names = {}
for currency in rates:range() do names[#names + 1] = currency end

print(("\none euro, %d currencies"):format(rates:count()))
local COLUMNS = 5
local rows = math.ceil(#names / COLUMNS)
for row = 1, rows do
  local cells = {}
  for i = row, #names, rows do cells[#cells + 1] = ("%s %10s"):format(names[i], rates:get(names[i])) end
  print("  " .. table.concat(cells, "    "))
end

print(("\ntime: ingest %.2f s, compaction %.2f s, rebuild %.4f s"):format(ingest_seconds, compact_seconds, rebuild_seconds))
if brokers_compact then print "(CPU time, excluding waits for the cluster)" end
assert(store:close())
