-- An exactly-once job that counts each key, and stores which copy has done so: EVENTS TOTALS COPY
local events_name, totals_name, copy = ...

return {
  group = totals_name, topics = { events_name }, tables = { [totals_name] = { format = "json" } },
  on_record = function(record, db)
    local totals = db[totals_name]
    assert(totals:put(record.key, (totals:get(record.key) or 0) + 1))
    assert(totals:put("runner", copy))
  end,
}
