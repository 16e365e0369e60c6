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
local FIELDS = "^(%S+) (%S+) (%S+) (%S+)$" -- high, its day, low, its day

local extremes

return {
  topics = {
    history = { retention_ms = -1, segment_ms = "36500d", message_timestamp_after_max_ms = "36500d" },
    extremes = { cleanup_policy = "compact" },
  },
  from = { "history" },

  init = function(_, store)
    fill(store:topic "history")
    extremes = assert(store:kv "extremes")
  end,

  -- A record that is delivered twice changes nothing, so the job needs no exactly_once.
  on_record = function(record)
    local day, rate = ecb.day_of(record.timestamp), (record.value or ""):match "^%s*(.-)%s*$"
    if not (record.key and tonumber(rate)) then return end
    local old = extremes:get(record.key)
    local high, high_day, low, low_day = rate, day, rate, day
    if old then high, high_day, low, low_day = old:match(FIELDS) end
    local above, below = tonumber(rate) - tonumber(high), tonumber(low) - tonumber(rate)
    if above > 0 or above == 0 and day < high_day then high, high_day = rate, day end
    if below > 0 or below == 0 and day < low_day then low, low_day = rate, day end
    local new = table.concat({ high, high_day, low, low_day }, " ")
    if new ~= old then assert(extremes:put(record.key, new)) end
  end,

  on_done = function()
    for currency, text in extremes:range() do print(FORMAT:format(currency, text:match(FIELDS))) end
  end,
}
