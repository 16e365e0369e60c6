-- A view that joins a price list with the latest exchange rates, and sorts it by price in euros.
--     lua examples/rates.lua [store folder]
--     lua examples/prices.lua [store folder]
local here = arg[0]:match "^(.*/)" or "./"
local store = assert(require("sediment").open(arg[1] or here .. "data/rates-store"))

assert(store:topic "rates", "run examples/rates.lua first")
assert(store:topic("prices", { cleanup_policy = "compact", format = "json" }))
local prices = assert(store:kv "prices")
assert(prices:put("coffee", { amount = 12, currency = "USD" }))
assert(prices:put("jam", { amount = 10, currency = "GBP" }))
assert(prices:put("tea", { amount = 900, currency = "JPY" }))

-- It is called again when the price or its rate changes. Without a rate, the item is left out.
local function in_euros(price, view)
  local rate = tonumber(view:get("rates", price.currency))
  local euros = rate and price.amount / rate
  view:emit(euros, { item = view.key, euros = euros })
end

local job = assert(store:job {
  group = "prices",
  schema = 1, -- A script that is not a file of its own needs a new one after each edit.
  views = { cheapest = { from = "prices", with = { "rates" }, index = in_euros } },
})

local function show(title)
  assert(job:wait())
  print("\n" .. title)
  local cheapest = assert(store:view "cheapest")
  for _, entry in cheapest:range() do print(("  %-6s %6.2f"):format(entry.item, entry.euros)) end
end

show "a view of prices in three currencies, in euros"
assert(prices:put("tea", { amount = 2700, currency = "JPY" }))
assert(prices:delete "coffee")
show "the same view, after tea has tripled and coffee is deleted"
assert(job:close())
assert(store:close())
