-- The views of views.lua on SQLite. A first build is one statement, and triggers then keep the
-- result current. Keys are text, as in Sediment.
local cjson = require "cjson"
local sqlite = require "sqlite_module"

local TABLES = [[
  CREATE TABLE players (k TEXT PRIMARY KEY, team, points) WITHOUT ROWID;
  CREATE TABLE customers (k TEXT PRIMARY KEY, name, region) WITHOUT ROWID;
  CREATE TABLE orders (k TEXT PRIMARY KEY, customer TEXT, item) WITHOUT ROWID]]
local COLUMNS = {
  players = { "team", "points" }, customers = { "name", "region" }, orders = { "customer", "item" },
}

local function triggers(name, on_insert, on_delete, on_update)
  local text = [[CREATE TRIGGER NAME_insert AFTER INSERT ON NAME BEGIN %s END;
    CREATE TRIGGER NAME_delete AFTER DELETE ON NAME BEGIN %s END;
    CREATE TRIGGER NAME_update AFTER UPDATE ON NAME BEGIN %s END;]]
  return text:gsub("NAME", name):format(on_insert, on_delete, on_update or on_delete .. on_insert)
end

local ITS_ORDERS = "WHERE k IN (SELECT k FROM orders WHERE customer = %s.k);"
local BUILDS = {
  sum = [[CREATE TABLE result (k TEXT PRIMARY KEY, count, sum) WITHOUT ROWID;
    INSERT INTO result SELECT team, count(*), sum(points) FROM players GROUP BY team;]] ..
    triggers("players", [[INSERT INTO result VALUES (new.team, 1, new.points)
      ON CONFLICT DO UPDATE SET count = count + 1, sum = sum + new.points;]],
      "UPDATE result SET count = count - 1, sum = sum - old.points WHERE k = old.team;"),
  join = [[CREATE INDEX by_customer ON orders (customer);
    CREATE TABLE result (k TEXT PRIMARY KEY, name, item) WITHOUT ROWID;
    INSERT INTO result SELECT o.k, name, item
      FROM orders o CROSS JOIN customers c ON c.k = customer;]] ..
    triggers("orders",
      "INSERT INTO result SELECT new.k, name, new.item FROM customers WHERE k = new.customer;",
      "DELETE FROM result WHERE k = old.k;") ..
    triggers("customers",
      "INSERT INTO result SELECT k, new.name, item FROM orders WHERE customer = new.k;",
      "DELETE FROM result " .. ITS_ORDERS:format "old",
      "UPDATE result SET name = new.name " .. ITS_ORDERS:format "new"),
}
local RESULTS = {
  sum = [[SELECT json_group_object(k, json_object('count', count, 'sum', sum))
    FROM result WHERE count > 0]],
  join = "SELECT json_group_object(k, json_object('item', item, 'name', name)) FROM result",
}

local function writer(name)
  local a, b = COLUMNS[name][1], COLUMNS[name][2]
  local insert = [[INSERT INTO %s (k, %s, %s) VALUES (?1, ?2, ?3)
    ON CONFLICT DO UPDATE SET %s = ?2, %s = ?3]]
  local put = sqlite.prepare(insert:format(name, a, b, a, b))
  local delete = sqlite.prepare("DELETE FROM " .. name .. " WHERE k = ?1")
  return function(key, text)
    if not text then return delete(key) end
    local row = cjson.decode(text)
    put(key, row[a], row[b])
  end
end

---@param directory string
---@param kind "sum"|"join"
---@return bench.views.side
return function(directory, kind)
  sqlite.open(directory .. "/db")
  sqlite.exec [[PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL; PRAGMA cache_size = -65536; PRAGMA mmap_size = 1073741824;
    PRAGMA temp_store = MEMORY; BEGIN]]
  sqlite.exec(TABLES)
  local commit, begin = sqlite.prepare "COMMIT", sqlite.prepare "BEGIN"
  local side = { writer = writer }
  function side.commit()
    commit()
    begin()
  end
  function side.build() sqlite.exec(BUILDS[kind]) end
  function side.close()
    local result = cjson.decode(sqlite.prepare(RESULTS[kind])())
    commit()
    sqlite.close()
    return result
  end
  return side
end
