-- The first build of each kind of view from a compacted table, without the writes of that table.
-- SQLite derives the same result from the same JSON. The floor only decodes each row and calls the
-- view's function.
local sediment = require "sediment"
local sqlite = require "sqlite_module"

local decode = require("sediment.format.json").new_sorted()

local ORDER = '{"customer":"c%d","shop":"s%d","item":"i%d","cents":%d}'
local INTO = "CREATE TABLE r (k TEXT PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO r "
local ALL_VALUES = "SELECT group_concat(v, '') FROM (SELECT v FROM r ORDER BY k)"

local KINDS = {
  map = {
    f = function(order) return { item = order.item, cents = order.cents } end,
    sql = INTO .. "SELECT k, json_object('cents', v->>'$.cents', 'item', v->>'$.item') FROM orders",
  },
  join = {
    f = function(order, view)
      return { item = order.item, name = view:get("customers", order.customer).name }
    end,
    -- Like the memo, the index finds the orders of a changed customer.
    sql = INTO .. [[SELECT o.k, json_object('item', o.v->>'$.item', 'name', c.v->>'$.name')
      FROM orders o CROSS JOIN customers c ON c.k = o.v->>'$.customer';
      CREATE INDEX i ON orders (v->>'$.customer')]],
  },
  sum = {
    f = function(order, view) view:emit(order.shop, order.cents) end,
    sql = INTO .. [[SELECT v->>'$.shop', json_object('count', count(*), 'sum', sum(v->>'$.cents'))
      FROM orders GROUP BY 1]],
  },
  index = {
    f = function(order, view) view:emit(order.shop, order.cents, view.key) end,
    sql = "CREATE INDEX i ON orders (v->>'$.shop', v->>'$.cents')",
    values = [[SELECT group_concat(json_quote(k), '')
      FROM (SELECT k FROM orders ORDER BY v->>'$.shop', v->>'$.cents', k)]],
  },
  collect = {
    f = function(order, view) view:emit(order.customer, order.cents) end,
    sql = INTO .. "SELECT v->>'$.customer', json_group_array(v->>'$.cents') FROM orders GROUP BY 1",
  },
}

local function generate(rows, put)
  local seed, customers = 11, math.floor(rows / 10)
  local function random(bound)
    seed = seed * 48271 % 2147483647
    return seed % bound
  end
  for i = 1, customers do put("customers", "c" .. i, ('{"name":"N%d","region":"r1"}'):format(i)) end
  for i = 1, rows do
    local text = ORDER:format(random(customers) + 1, random(50), random(500), random(9000))
    put("orders", "o" .. i * 7919 % rows, text)
  end
end

local function seconds_of(f, ...)
  collectgarbage()
  local began = os.clock()
  f(...)
  return os.clock() - began
end

-- Like the next, it returns the seconds and all values in the order of their keys.
local function on_sediment(directory, kind, rows)
  local store = assert(sediment.open(directory .. "/store", { background = false }))
  local inputs = { orders = assert(store:kv "orders"), customers = assert(store:kv "customers") }
  generate(rows, function(name, key, text) assert(inputs[name]:put(key, text)) end)
  for name, tbl in pairs(inputs) do
    assert(store:topic(name):roll() and store:topic(name):compact { force = true } and tbl:update())
  end
  local view = { from = "orders", [kind] = KINDS[kind].f }
  if kind == "join" then view = { from = "orders", with = { "customers" }, map = view.join } end
  local seconds = seconds_of(function()
    local job = assert(store:job { group = "g", schema = 1, format = "json", views = { v = view } })
    assert(job:wait() and job:close() and store:kv "v":ceiling "")
  end)
  local values = {}
  for _, text in store:kv "v":range() do values[#values + 1] = text end
  assert(store:close())
  return seconds, table.concat(values)
end

local function on_sqlite(directory, kind, rows)
  sqlite.open(directory .. "/db")
  sqlite.exec [[PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;
    PRAGMA synchronous = OFF; PRAGMA cache_size = -65536; PRAGMA mmap_size = 1073741824;
    PRAGMA temp_store = MEMORY; BEGIN]]
  local inserts = {}
  for _, name in ipairs { "orders", "customers" } do
    sqlite.exec("CREATE TABLE " .. name .. " (k TEXT PRIMARY KEY, v) WITHOUT ROWID")
    inserts[name] = sqlite.prepare("INSERT INTO " .. name .. " VALUES (?1, ?2)")
  end
  generate(rows, function(name, key, text) inserts[name](key, text) end)
  sqlite.exec "COMMIT; PRAGMA wal_checkpoint(TRUNCATE)"
  local seconds = seconds_of(sqlite.exec, KINDS[kind].sql)
  local values = sqlite.prepare(KINDS[kind].values or ALL_VALUES)()
  sqlite.close()
  return seconds, values
end

local function floor_of(kind, rows)
  local orders, customers, f = {}, {}, KINDS[kind].f
  generate(rows, function(name, key, text)
    if name == "orders" then orders[#orders + 1] = text else customers[key] = text end
  end)
  local view = { emit = function() end }
  function view.get(_, _, key) return decode(customers[key]) end
  return seconds_of(function()
    for i = 1, rows do view.result = f(decode(orders[i]), view) end
  end)
end

---@param kind "map"|"join"|"sum"|"index"|"collect"
---@param rows integer
---@return bench.application
return function(kind, rows)
  return function(directory)
    local floors = {}
    return function()
      os.execute(("rm -rf %s; mkdir %s"):format(directory, directory))
      local ours, values = on_sediment(directory, kind, rows)
      local theirs, expected = on_sqlite(directory, kind, rows)
      assert(values == expected, "the results differ")
      floors[#floors + 1] = floor_of(kind, rows) / theirs
      table.sort(floors)
      return ours, theirs, ("the floor's ratio is %.2f"):format(floors[math.ceil(#floors / 2)])
    end
  end
end
