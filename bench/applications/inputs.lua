-- The input of the jobs and of the CSV load, as topics for Sediment and as files for SQLite.
local cjson = require "cjson"
local sediment = require "sediment"

local RECORDS, CUSTOMERS, PAGES = 60000, 6000, 200

---@param directory string
return function(directory)
  local store = assert(sediment.open(directory .. "/store"))
  local orders = assert(store:topic("orders", { retention_ms = -1 }))
  local visits = assert(store:topic("visits", { retention_ms = -1 }))
  assert(store:topic("rows", { cleanup_policy = "compact" }))
  local order_lines = assert(io.open(directory .. "/orders.tsv", "w"))
  local visit_lines = assert(io.open(directory .. "/visits.tsv", "w"))
  local csv = assert(io.open(directory .. "/orders.csv", "w"))
  csv:write "id,customer,status,cents,country,note,at\n"
  local random = 1
  for id = 1, RECORDS do
    random = random * 48271 % 2147483647
    local order = {
      id = id, customer = ("customer-%07d"):format(random % CUSTOMERS),
      status = random % 3 == 0 and "paid" or "shipped", cents = random % 50000, country = "PT",
      note = "leave it at the door, please", at = 1798000000 + id,
    }
    local text = cjson.encode(order)
    assert(orders:append(order.customer, text))
    order_lines:write(order.customer, "\t", text, "\n")
    csv:write(('%d,%s,%s,%d,PT,"%s",%d\n')
      :format(id, order.customer, order.status, order.cents, order.note, order.at))

    local page, ms, time = "/page/" .. random % PAGES, random % 100, 1790000000000 + id * 10
    assert(visits:append(page, tostring(ms), { timestamp = time }))
    visit_lines:write(("%s\t%d\t%.0f\n"):format(page, ms, time))
  end
  assert(order_lines:close() and visit_lines:close() and csv:close() and store:close())
end
