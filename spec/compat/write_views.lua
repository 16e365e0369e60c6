-- Writes two jobs with views and their scripts, for views_spec.lua. The job "shop" has a failing
-- row, and is in the scan of a renamed customer's orders. The job "prices" is in a rebuild.
--     lua write_views.lua DIRECTORY
local Output = require "sediment.job.output"

local SHOP = [[
return { group = "shop", format = "json", views = {
  lines = { from = "orders", with = { "customers" }, map = function(order, view)
    return { cents = order.cents + 0, name = view:get("customers", order.customer).name }
  end },
  ranking = { from = "lines", index = function(line, view)
    view:emit(line.name, -line.cents / 2, view.key)
  end },
  totals = { from = "lines", sum = function(line, view) view:emit(line.name, line.cents) end },
  parities = { from = "lines", collect = function(line, view)
    view:emit(line.name, line.cents % 2, line.cents)
  end },
} }]]
local PRICES = [[
return { group = "prices", format = "json", views = {
  prices = { from = "orders", map = function(order) return order.cents and order.cents * %d end },
} }]]

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local orders = assert(store:kv("orders", { format = "json" }))
local customers = assert(store:kv("customers", { format = "json" }))
local transact = Output.transact

-- With `is_due`, the job fails after the first commit at which that holds for the memo.
local function run(name, text, memo_name, is_due)
  local path = ("%s/%s.lua"):format(arg[1], name)
  local file = assert(io.open(path, "w"))
  assert(file:write(text) and file:close())
  local memo = is_due and assert(store:kv(memo_name))
  function Output.transact(...)
    transact(...)
    if is_due and is_due(memo) then error("interrupted", 0) end
  end
  local job = assert(store:job(path))
  local failure = select(2, job:wait()) or ""
  assert((failure:find "^interrupted" ~= nil) == (is_due ~= nil), failure)
  job:close()
end

require("sediment.job.output.size_limits").TABLE_JOB = 2000
for i = 1, 150 do
  assert(orders:put(("o%03d"):format(i), { customer = i <= 140 and "c1" or "c2", cents = i }))
end
assert(orders:put("bad", { customer = "c2" }))
assert(customers:put("c1", { name = "Ana" }) and customers:put("c2", { name = "Bo" }))
run("shop", SHOP)
run("prices", PRICES:format(1))

assert(customers:put("c1", { name = "Zoë" }))
run("shop", SHOP, "lines.memo", function(memo)
  return (select(2, memo:ceiling "w") or ""):find "%+o"
end)
run("prices", PRICES:format(3), "prices.memo", function(memo)
  return (memo:get "a" or "") > "o050"
end)
assert(store:close())
