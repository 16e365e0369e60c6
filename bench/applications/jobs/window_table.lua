-- The number and the total duration of the visits to each page in each minute.
local function add(visits, record)
  visits = visits or { n = 0, ms = 0 }
  visits.n, visits.ms = visits.n + 1, visits.ms + tonumber(record.value)
  return visits
end

local function save(page, visits, start, _, db)
  assert(db.result:put(page .. os.date("! %Y-%m-%d %H:%M", math.floor(start / 1000)), visits))
end

return {
  group = "minutes", topics = { "visits" }, dead_letter = "bad-visits",
  tables = { result = { format = "json", keep = true } },
  windows = { minutes = { size_ms = "1m", grace_ms = "5s", idle_ms = "1m", on_close = save } },
  on_record = function(record, db) db.minutes:add(record.key, record, add) end,
}
