-- Of each currency the highest and the lowest rate of 27 years: a script for the command sediment (docs/jobs.md).
--     sediment apply examples/extremes.lua --store extremes-store
--     sediment run examples/extremes.lua [csv file] --store extremes-store
-- Each run appends to the topic `history` the days that the file has and the topic has not. What it finds in them is kept in the topic
-- `extremes`, and a later run goes on from there.
-- Source of the data: European Central Bank (data/README.md).
local here = arg[0]:match "^(.*/)" or "./"
local ecb = dofile(here .. "ecb.lua")
local csv = ... or here .. "data/eurofxref-hist.csv.gz"

local function records_of(day, currencies)
  local records = {}
  for _, currency in ipairs(currencies) do
    local rate = day.rates[currency]
    if rate then records[#records + 1] = { key = currency, value = rate, timestamp = day.ms } end
  end
  return records
end

-- One day is one batch, there whole or not at all.
local function fill(history)
  local days, currencies = assert(ecb.missing_days(csv, history))
  for _, day in ipairs(days) do assert(history:append_batch(records_of(day, currencies))) end
end

local FORMAT = "%s  high %s on %s  low %s on %s"

return {
  topics = {
    history = { retention_ms = -1, segment_ms = "36500d", message_timestamp_after_max_ms = "36500d" },
    extremes = { cleanup_policy = "compact" },
  },
  from = { "history" },
  commit_every = false,                      -- what a run finds is in `extremes` once it is through, and no earlier

  init = function(state, store)
    fill(store:topic "history")
    for currency, text in store:table "extremes":pairs() do
      local high, high_day, low, low_day = text:match "^(%S+) (%S+) (%S+) (%S+)$"
      state[currency] = { high = high, high_day = high_day, low = low, low_day = low_day }
    end
  end,

  on_record = function(record, state)
    local day, rate = ecb.day_of(record.timestamp), (record.value or ""):match "^%s*(.-)%s*$"
    if not (record.key and tonumber(rate)) then return end
    local e = state[record.key] or { high = rate, high_day = day, low = rate, low_day = day }
    local above, below = tonumber(rate) - tonumber(e.high), tonumber(e.low) - tonumber(rate)
    if above > 0 or above == 0 and day < e.high_day then e.high, e.high_day = rate, day end
    if below > 0 or below == 0 and day < e.low_day then e.low, e.low_day = rate, day end
    state[record.key] = e
  end,

  on_done = function(state, store)
    local extremes, names = store:topic "extremes", {}
    for currency, e in pairs(state) do
      assert(extremes:append(currency, table.concat({ e.high, e.high_day, e.low, e.low_day }, " ")))
      names[#names + 1] = currency
    end
    table.sort(names)
    for _, name in ipairs(names) do
      local e = state[name]
      print(FORMAT:format(name, e.high, e.high_day, e.low, e.low_day))
    end
  end,
}
