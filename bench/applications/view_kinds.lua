-- A view of each kind over JSON orders, the statement that derives the same result in SQLite, and
-- the orders. `extra` is added to each amount, so that an edit changes every result.
local view_kinds = {}

local INTO = "DROP TABLE IF EXISTS r; CREATE TABLE r (k TEXT PRIMARY KEY, v) WITHOUT ROWID; "
  .. "INSERT INTO r "
local INDEX = "DROP INDEX IF EXISTS i; CREATE INDEX i ON orders "

---@class bench.view_kind
---@field fields string[] those that its function reads
---@field view fun(extra: integer): table without `from`
---@field sql string in which @ stands for the amount
---@field values? string a query for all values in key order, unless they are in the table r

---@type table<string, bench.view_kind>
view_kinds.KINDS = {
  map = {
    fields = { "item", "cents" },
    view = function(extra)
      return { map = function(order) return { item = order.item, cents = order.cents + extra } end }
    end,
    sql = INTO .. "SELECT k, json_object('cents', @, 'item', v->>'$.item') FROM orders",
  },
  join = {
    fields = { "customer", "cents" },
    view = function(extra)
      return { with = { "customers" }, map = function(order, view)
        return { cents = order.cents + extra, name = view:get("customers", order.customer).name }
      end }
    end,
    -- Like the memo, the index finds the orders of a changed customer.
    sql = INTO .. [[SELECT k, json_object('cents', @, 'name', (SELECT c.v->>'$.name'
      FROM customers c WHERE c.k = orders.v->>'$.customer')) FROM orders;]]
      .. INDEX .. "(v->>'$.customer')",
  },
  sum = {
    fields = { "shop", "cents" },
    view = function(extra)
      return { sum = function(order, view) view:emit(order.shop, order.cents + extra) end }
    end,
    sql = INTO .. [[SELECT v->>'$.shop', json_object('count', count(*), 'sum', sum(@))
      FROM orders GROUP BY 1]],
  },
  index = {
    fields = { "shop", "cents" },
    view = function(extra)
      local function index(order, view) view:emit(order.shop, order.cents + extra, view.key) end
      return { index = index }
    end,
    sql = INDEX .. "(v->>'$.shop', @)",
    values = [[SELECT group_concat(json_quote(k), '')
      FROM (SELECT k FROM orders ORDER BY v->>'$.shop', @, k)]],
  },
  collect = {
    fields = { "customer", "cents" },
    view = function(extra)
      return { collect = function(order, view) view:emit(order.customer, order.cents + extra) end }
    end,
    sql = INTO .. "SELECT v->>'$.customer', json_group_array(@) FROM orders GROUP BY 1",
  },
}

---@class bench.view_case
---@field kind string
---@field rows integer
---@field is_large? boolean the rows have 1 kB, and the view declares its `fields`
---@field is_edit? boolean the time is that of the rebuild after an edit

--- Builds or rebuilds a view, until it can be read in order.
---@param store sediment.store
---@param case bench.view_case
---@param extra integer
---@param name string of the view
function view_kinds.build(store, case, extra, name)
  local kind = view_kinds.KINDS[case.kind]
  local view = kind.view(extra)
  view.from, view.fields = "orders", case.is_large and kind.fields or nil
  local script = { group = name, schema = extra + 1, format = "json", views = { [name] = view } }
  local job = assert(store:job(script))
  assert(job:wait() and job:close() and store:kv(name):ceiling "")
end

local ORDER = '{"customer":"c%d","shop":"s%d","item":"i%d"%s,"cents":%d}'
local LINE = '{"sku":"SKU-%d","qty":%d,"price":%d.99,"title":"Blue cotton shirt, size %d",'
  .. '"tags":["summer","sale"]}'
local DETAILS = ',"created":"2026-11-03T10:22:31Z","to":{"email":"zoe%d@example.org",'
  .. '"street":"Rua das Flores 12","city":"Porto","geo":{"lat":41.15,"lon":-8.611}},'
  .. '"note":"Ring \\"twice\\".","lines":[%s]'

local function details(random)
  local lines = {}
  for i = 1, 7 do lines[i] = LINE:format(random(99999), random(9) + 1, random(900), random(50)) end
  return DETAILS:format(random(99999), table.concat(lines, ","))
end

--- Calls `put` for each row of the tables "customers" and "orders".
---@param case bench.view_case
---@param put fun(name: string, key: string, text: string)
function view_kinds.generate(case, put)
  local seed, customers = 11, math.floor(case.rows / 10)
  local function random(bound)
    seed = seed * 48271 % 2147483647
    return seed % bound
  end
  for i = 1, customers do put("customers", "c" .. i, ('{"name":"N%d","region":"r1"}'):format(i)) end
  for i = 1, case.rows do
    local rest = case.is_large and details(random) or ""
    local text = ORDER:format(random(customers) + 1, random(50), random(500), rest, random(9000))
    put("orders", "o" .. i * 7919 % case.rows, text)
  end
end

--- Writes those tables to a store, and compacts them.
---@param store sediment.store
---@param case bench.view_case
function view_kinds.fill(store, case)
  local inputs = { orders = assert(store:kv "orders"), customers = assert(store:kv "customers") }
  view_kinds.generate(case, function(name, key, text) assert(inputs[name]:put(key, text)) end)
  for name, tbl in pairs(inputs) do
    assert(store:topic(name):roll() and store:topic(name):compact { force = true } and tbl:update())
  end
end

return view_kinds
