-- The latest row of each key, without one of its fields.
local cjson = require "cjson"

return {
  group = "latest", topics = { "orders" },
  tables = { result = { format = "json" } },
  on_record = function(record, db)
    local order = cjson.decode(record.value)
    order.note = nil
    assert(db.result:put(record.key, order))
  end,
}
