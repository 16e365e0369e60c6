-- A cache that outlives its program: the latest rate of each currency in a table, the rate of any
-- day in a topic that keeps ten years, and a watcher that catches up after compaction.
--     lua examples/rates_cache.lua [store folder] [csv file] [DATE CURRENCY]
-- Run it again, and the table still has its rates.
-- Source of the data: European Central Bank (data/README.md).
local here = arg[0]:match "^(.*/)" or "./"
package.path = here .. "?.lua;" .. package.path
local sediment = require "sediment"
local ecb = require "ecb"

local folder = arg[1] or here .. "data/rates-cache-store"
local csv = arg[2] or here .. "data/eurofxref-hist.csv.gz"
local wanted_day, wanted = arg[3] or "2022-02-24", arg[4] or "RUB"

local store = assert(sediment.open(folder, { background = false }))
local LONG = "36500d"                        -- the records' times are those of the rates, decades from the clock's
local latest = assert(store:topic("latest", {
  cleanup_policy = "compact", segment_bytes = "1MiB", segment_ms = LONG, message_timestamp_after_max_ms = LONG,
  delete_retention_ms = 0,                   -- a day, usually; here a tombstone may go with the next compaction
}))
local history = assert(store:topic("history", {
  retention_ms = "3653d", segment_bytes = "256KiB", segment_ms = LONG, message_timestamp_after_max_ms = LONG,
}))

-- ------------------------------------------------------------------------------------------------------------------------------ the cache

local cache = assert(store:kv "latest")
print(("cache: %d currencies"):format(cache:count()))

-- A day goes into `history` last, so a run that was killed between the two appends repeats that day.
local last_ms = -1
for _, segment in ipairs(assert(history:segments())) do last_ms = math.max(last_ms, segment.max_timestamp) end

-- A day is a batch in each topic; a currency that has no rate any more gets a tombstone in the first.
local days, currencies = ecb.missing_days(csv, history)
if not days then
  io.stderr:write(currencies, "\n")
  store:close()
  os.exit(1)
end

local function append_day(day)
  local now, all = {}, {}
  for _, currency in ipairs(currencies) do
    local rate = day.rates[currency]
    if rate then all[#all + 1] = { key = currency, value = rate, timestamp = day.ms } end
    if cache:get(currency) ~= rate then now[#now + 1] = { key = currency, value = rate, timestamp = day.ms } end
  end
  if #now > 0 and day.ms > last_ms then assert(latest:append_batch(now)) end -- A late day is only history.
  assert(history:append_batch(all))
end

local at = 1
local function append_up_to(text)
  local stop, from = ecb.day_ms(text), at
  while days[at] and days[at].ms <= stop do
    append_day(days[at])
    at = at + 1
  end
  return at - from
end

-- Applies the table's changes to a copy in this process.
local function refresh(watcher, copy)
  while true do
    local currency, rate, code = watcher:poll(0)
    if currency then
      copy[currency] = rate
    elseif code == "resync" then             -- Every live key follows.
      for stale in pairs(copy) do copy[stale] = nil end
    else
      return assert(not code, rate)
    end
  end
end

local function compact()
  assert(latest:roll())
  return assert(latest:compact { force = true })
end

if #days > 0 and last_ms < 0 then
  local watcher, copy = cache:watch(), {}
  for currency, rate in cache:pairs() do copy[currency] = rate end
  print(("%d days up to 2008"):format(append_up_to "2008-12-31"))
  refresh(watcher, copy)
  print(("watcher: read them; SKK is %s"):format(tostring(copy.SKK)))
  print(("%d days more, while the watcher is not polled"):format(append_up_to "9999-12-31"))
  compact()                                  -- the old rates go, and tombstones begin to wait
  assert(cache:put("EUR", "1"))
  print(("%d tombstones compacted away"):format(compact().tombstones_removed))
  assert(cache:delete "EUR")
  refresh(watcher, copy)                     -- It reports the deletions that have left the log.
  print(("watcher: caught up; SKK is %s"):format(tostring(copy.SKK)))
  assert(watcher:close())
  for currency, rate in cache:pairs() do assert(copy[currency] == rate) end
else
  print(("%d new days"):format(append_up_to "9999-12-31"))
end

-- ------------------------------------------------------------------------------------------------------------------------- a rate of a day

-- The last rate of a currency up to that day: there is none on weekends.
local function rate_on(text, currency)
  local day = ecb.day_ms(text)
  local found, found_ms = nil, day - 6 * 86400000
  -- A late day can be anywhere after that offset.
  for _, key, rate, ms in history:records { from = history:offset_for_time(found_ms) or "latest" } do
    if key == currency and rate and ms >= found_ms and ms <= day then found, found_ms = rate, ms end
  end
  return found, ecb.day_of(found_ms)
end

local newest = 0
for _, segment in ipairs(assert(history:segments())) do newest = math.max(newest, segment.max_timestamp) end
local gone = assert(history:retain { now = newest })
local _, _, _, first_ms = history:records()()
print(("history: %d segments deleted, now from %s to %s"):format(gone.segments, ecb.day_of(first_ms), ecb.day_of(newest)))
local rate, day = rate_on(wanted_day, wanted)
print(("%s on %s: %s"):format(wanted, wanted_day, rate and rate .. (day ~= wanted_day and " (of " .. day .. ")" or "") or "no rate"))
print(("cache: %d currencies, USD %s"):format(cache:count(), cache:get "USD" or "has no rate"))
assert(cache:close())
assert(store:close())
