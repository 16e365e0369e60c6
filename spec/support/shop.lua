-- A shop with views of every kind, random writes to their inputs, and a test oracle. Each version
-- of the script changes most results, and the kind of the view `varied`.
local shop = { BIG = "c0" }

local CUSTOMERS, REGIONS, BAD_ORDERS = 6, 4, 3

local SCRIPT = [[
local version, on_row = %d, %s
local function amount(order)
  if on_row then on_row(version) end
  return order.amount + version * (order.amount %% 3)
end
local function emit(order, view) view:emit(order.customer, amount(order)) end
local varied = {
  { from = "orders", index = emit },
  { from = "orders", collect = emit, reduce = function(all)
    table.sort(all)
    return all[#all]
  end },
  { from = "orders", map = amount },
}
local views = {
  lines = { from = "orders", with = { "customers" }, map = function(order, view)
    local customer = view:get("customers", order.customer)
    return { region = customer and customer.region, amount = amount(order) }
  end },
  spent = { from = "orders", with = { "customers" }, sum = function(order, view)
    local customer = view:get("customers", order.customer)
    view:emit(order.customer .. (customer and customer.region or ""), amount(order))
  end },
  regions = { from = "lines", sum = function(line, view) view:emit(line.region, line.amount) end },
  varied = varied[version %% 3 + 1],
}
for _, name in ipairs { "lines", "spent", "varied" } do views[name].on_error = "skip" end
return { group = "shop", format = "json", schema = "v" .. version, views = views }
]]

--- `on_row` is the text of a function that is called with the version whenever an order is read.
function shop.text(version, on_row) return SCRIPT:format(version, on_row or "nil") end

function shop.script(version, on_row) return assert(load(shop.text(version, on_row), "=shop"))() end

-- ---- the inputs ----

function shop.inputs(store)
  return {
    orders = assert(store:kv("orders", { format = "json" })),
    customers = assert(store:kv("customers", { format = "json" })),
  }
end

local function customer(n) return "c" .. n % CUSTOMERS end

--- The customer BIG gets `big` orders, which `shop.change` leaves with that customer.
function shop.fill(inputs, big, others)
  for n = 1, CUSTOMERS do assert(inputs.customers:put(customer(n), { region = "r" .. n % 2 })) end
  for n = 1, big do assert(inputs.orders:put("b" .. n, { customer = shop.BIG, amount = n })) end
  for n = 1, others do
    assert(inputs.orders:put("o" .. n, { customer = customer(n), amount = n }))
  end
end

--- The views skip the bad orders. Those are never good ones, since a row with results makes reads
--- raise if it fails in a rebuild.
function shop.change(inputs, big, others, options)
  local random = math.random
  local tbl, key, row, choice = inputs.orders, "o" .. random(others), nil, random(10)
  if choice <= 3 then
    tbl, key = inputs.customers, customer(random(CUSTOMERS))
    row = { region = "r" .. random(REGIONS) }
  elseif choice == 4 then
    key, row = "bad" .. random(BAD_ORDERS), { customer = shop.BIG }
  elseif choice <= 6 then
    row = { customer = shop.BIG, amount = random(99) }
    return assert(tbl:put("b" .. random(big), row, options))
  end
  row = row or { customer = customer(random(CUSTOMERS)), amount = random(99) }
  if random(5) == 1 then return assert(tbl:delete(key, options)) end
  return assert(tbl:put(key, row, options))
end

--- Moves a customer to another region, and gives it two orders, in one transaction.
function shop.transact(store, inputs, others, options)
  local random = math.random
  local of = customer(random(CUSTOMERS - 1))
  return assert(store:transaction(function(tx)
    tx:put(inputs.customers, of, { region = "r" .. random(REGIONS) })
    for _ = 1, 2 do
      tx:put(inputs.orders, "o" .. random(others), { customer = of, amount = random(99) })
    end
  end, options))
end

-- ---- the oracle ----

local function shown(value)
  if type(value) == "number" then return ("%.0f"):format(value) end
  if type(value) ~= "table" then return tostring(value) end
  local words = {}
  for name, item in pairs(value) do words[#words + 1] = name .. "=" .. shown(item) end
  table.sort(words)
  return "{" .. table.concat(words, ",") .. "}"
end

-- It replays the log, so it does not depend on the tables' shared files.
local function rows_of(store, name)
  local tbl, rows = assert(store:table(name, { format = "json" })), {}
  for key, value in tbl:pairs() do rows[key] = value end
  tbl:close()
  return rows
end

-- A view's table raises until its status is saved, which follows the last commit of its build.
local function logged_rows(store, name)
  local rows = {}
  for _, key, value in assert(store:topic(name)):records { partition = "all", format = "json" } do
    rows[key] = value
  end
  return rows
end

local function add(sums, key, amount)
  local total = sums[key] or { count = 0, sum = 0 }
  sums[key] = { count = total.count + 1, sum = total.sum + amount }
end

function shop.rows(store)
  return { orders = rows_of(store, "orders"), customers = rows_of(store, "customers") }
end

local function expected_of(rows, version)
  local tuple, kind = require "sediment.format.tuple", version % 3
  local lines, spent, regions, varied, failing = {}, {}, {}, {}, 0
  local customers = rows.customers
  for id, order in pairs(rows.orders) do
    local amount = order.amount and order.amount + version * (order.amount % 3)
    local of, region = order.customer, (customers[order.customer] or {}).region
    if amount then
      lines[id] = { region = region, amount = amount }
      add(spent, of .. (region or ""), amount)
      if region then add(regions, region, amount) end
      if kind == 0 then varied[tuple.part(of) .. tuple.part(id)] = amount end
      if kind == 1 then varied[of] = math.max(varied[of] or amount, amount) end
      if kind == 2 then varied[id] = amount end
    else
      failing = failing + 3
    end
  end
  return { lines = lines, spent = spent, regions = regions, varied = varied }, failing
end

--- Returns what the views must be for the result of `shop.rows`, as one text.
function shop.shown_model(rows, version) return shown((expected_of(rows, version))) end

--- Returns the store's views in the same form.
function shop.shown_views(store)
  local views = {}
  for _, name in ipairs { "lines", "spent", "regions", "varied" } do
    views[name] = logged_rows(store, name)
  end
  return shown(views)
end

--- Raises an error unless the views are that version's function of the store's current rows, and
--- the job's statistics agree.
function shop.check(store, version, stats)
  local views, failing = expected_of(shop.rows(store), version)
  for name, expected in pairs(views) do
    local found = rows_of(store, name)
    for _, rows in ipairs { expected, found } do
      for key in pairs(rows) do
        local is, should = shown(found[key]), shown(expected[key])
        if is ~= should then error(("%s has %q = %s, not %s"):format(name, key, is, should), 2) end
      end
    end
  end
  assert(stats.complete == true, "the views are not reported as complete")
  local reported = stats.failing_rows
  assert(reported == failing, ("%s rows fail, not %d"):format(reported, failing))
end

--- Whether the memo of any view has a saved rebuild, and whether one has a saved scan.
function shop.unfinished(store)
  local memo, has_rebuild, has_scan = require "sediment.job.view.memo", false, false
  for _, name in ipairs { "lines.memo", "spent.memo", "regions.memo", "varied.memo" } do
    local tbl = store:topic(name) and assert(store:kv(name))
    if tbl then
      has_rebuild = has_rebuild or tbl:get(memo.PHASES) ~= nil
      has_scan = has_scan or tbl:range { prefix = memo.SCAN }() ~= nil
      tbl:close()
    end
  end
  return has_rebuild, has_scan
end

return shop
