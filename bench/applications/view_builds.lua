-- The first build or a rebuild of a view from a compacted table, without the writes of that table.
-- SQLite derives the same result from the same JSON, and both commit it durably.
local sediment = require "sediment"
local sqlite = require "sqlite_module"
local view_kinds = require "applications.view_kinds"

local ALL_VALUES = "SELECT group_concat(v, '') FROM (SELECT v FROM r ORDER BY k)"

-- Returns the CPU seconds of the case's last build.
local function time_builds(case, build)
  if case.is_edit then build(1) end
  collectgarbage()
  local began = os.clock()
  build(0)
  return os.clock() - began
end

-- Like the next, it returns the seconds and all values in the order of their keys.
local function on_sediment(directory, case)
  local store = assert(sediment.open(directory .. "/store", { background = false }))
  view_kinds.fill(store, case)
  local seconds = time_builds(case, function(extra) view_kinds.build(store, case, extra, "v") end)
  local values = {}
  for _, text in store:kv "v":range() do values[#values + 1] = text end
  assert(store:close())
  return seconds, table.concat(values)
end

local function with_amount(sql, extra) return (sql:gsub("@", "v->>'$.cents' + " .. extra)) end

local function on_sqlite(directory, case)
  sqlite.open(directory .. "/db")
  sqlite.exec [[PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL; PRAGMA cache_size = -65536; PRAGMA mmap_size = 1073741824;
    PRAGMA temp_store = MEMORY; BEGIN]]
  local inserts, kind = {}, view_kinds.KINDS[case.kind]
  for _, name in ipairs { "orders", "customers" } do
    sqlite.exec("CREATE TABLE " .. name .. " (k TEXT PRIMARY KEY, v) WITHOUT ROWID")
    inserts[name] = sqlite.prepare("INSERT INTO " .. name .. " VALUES (?1, ?2)")
  end
  view_kinds.generate(case, function(name, key, text) inserts[name](key, text) end)
  sqlite.exec "COMMIT; PRAGMA wal_checkpoint(TRUNCATE)"
  local seconds = time_builds(case, function(extra)
    sqlite.exec(("BEGIN; %s; COMMIT"):format(with_amount(kind.sql, extra)))
  end)
  local values = sqlite.prepare(with_amount(kind.values or ALL_VALUES, 0))()
  sqlite.close()
  return seconds, values
end

---@param case bench.view_case
---@return bench.application
return function(case)
  return function(directory)
    return function()
      os.execute(("rm -rf %s; mkdir %s"):format(directory, directory))
      local ours, values = on_sediment(directory, case)
      local theirs, expected = on_sqlite(directory, case)
      assert(values == expected, "the results differ")
      return ours, theirs
    end
  end
end
