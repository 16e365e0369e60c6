-- Totals for each customer.
local cjson = require "cjson"

return {
  group = "totals", topics = { "orders" },
  tables = { result = { format = "json" } },
  on_record = function(record, db)
    local order = cjson.decode(record.value)
    local total = db.result:get(record.key) or { orders = 0, cents = 0 }
    assert(db.result:put(record.key, {
      orders = total.orders + 1, cents = total.cents + order.cents,
      last = order.id, status = order.status,
    }))
  end,
}
