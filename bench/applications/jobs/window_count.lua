-- The number of visits to each page in each minute.
local function add(visits)
  return (visits or 0) + 1
end

local function save(page, visits, start, _, db)
  assert(db.result:put(page .. os.date("! %Y-%m-%d %H:%M", math.floor(start / 1000)), visits))
end

return {
  group = "minutes", topics = { "visits" }, dead_letter = "bad-visits",
  tables = { result = { keep = true } },
  windows = { minutes = { size_ms = "1m", grace_ms = "5s", idle_ms = "1m", on_close = save } },
  on_record = function(record, db) db.minutes:add(record.key, record, add) end,
}
