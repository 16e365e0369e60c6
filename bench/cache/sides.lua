-- The ways to get the changelog's state. init.lua runs each in a new process.
local sides = {}

---@class bench.cache.side
---@field name string
---@field needs_broker? boolean
---@field before? string a shell command, in the data's directory
---@field open fun(setting: bench.cache.setting): (fun(key: string): string?), function?
--- returns the function that reads a key, and one that closes the state outside the measured time

---@class bench.cache.setting
---@field keys integer
---@field servers? string

local function of_sediment(method, options, is_cluster)
  return function(setting)
    local path = is_cluster and "kafka://" .. setting.servers or "store"
    local store = assert(require("sediment").open(path, { background = false }))
    local state = assert(store[method](store, "users", options))
    local function close()
      local stats = state:stats()
      assert(not (options and options.snapshot) or stats.origin == "snapshot", stats.note)
      assert(state:close() and store:close())
    end
    return function(key) return state:get(key) end, close
  end
end

local function reader_of(state)
  return function(key) return state[key] end
end

local function open_sqlite()
  local sqlite = require "sqlite_module"
  sqlite.open "state.db"
  -- Like the file of a kv, this one can be rebuilt from the changelog, and so needs no sync.
  sqlite.exec [[PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = OFF;
    PRAGMA synchronous = OFF; PRAGMA page_size = 16384; PRAGMA cache_size = -1048576;
    PRAGMA mmap_size = 4294967296; PRAGMA temp_store = MEMORY]]
  return sqlite
end

local function sqlite_reader(sqlite)
  sqlite.exec "BEGIN"
  return sqlite.prepare "SELECT v FROM users WHERE k = ?1", sqlite.close
end

local function sqlite_cold()
  local sqlite = open_sqlite()
  sqlite.exec [[ATTACH 'changelog.db' AS log; PRAGMA log.mmap_size = 4294967296;
    CREATE TABLE users (k TEXT PRIMARY KEY, v) WITHOUT ROWID;
    INSERT INTO users SELECT k, v FROM (SELECT k, v, max(rowid) FROM changes GROUP BY k)
      WHERE v IS NOT NULL]]
  return sqlite_reader(sqlite)
end

local function sqlite_warm() return sqlite_reader(open_sqlite()) end

local function sqlite_to_table(setting)
  local _, rows = open_sqlite().prepare "SELECT k, v FROM users"
  local state = require("cache_peers").new_table(setting.keys)
  for key, value in rows() do state[key] = value end
  return reader_of(state)
end

local function lmdb_warm()
  local peers = require "cache_peers"
  peers.lmdb_open "lmdb"
  return peers.lmdb_get
end

local function lmdb_cold()
  local get = lmdb_warm()
  require("cache_peers").lmdb_replay "changelog.tsv"
  return get
end

local function lmdb_to_table(setting)
  local peers = require "cache_peers"
  peers.lmdb_open "lmdb"
  return reader_of(peers.lmdb_scan(peers.new_table(setting.keys)))
end

local function librdkafka(setting)
  local peers = require "cache_peers"
  return reader_of(peers.kafka_replay(peers.new_table(setting.keys), setting.servers, "users"))
end

--- The first side of a group is its baseline. A warm side uses what an earlier one has left.
---@type { title: string, [integer]: bench.cache.side }[]
sides.groups = {
  {
    title = "In a file, cold: from the changelog",
    { name = "store:kv", open = of_sediment "kv", before = "rm -f store/sediment.table-*.shared" },
    { name = "SQLite", open = sqlite_cold, before = "rm -f state.db" },
    { name = "LMDB", open = lmdb_cold, before = "rm -rf lmdb; mkdir lmdb" },
  },
  {
    title = "In a file, warm: as the last process left it",
    { name = "store:kv", open = of_sediment "kv" },
    { name = "SQLite", open = sqlite_warm },
    { name = "LMDB", open = lmdb_warm },
  },
  {
    title = "In memory, cold: from the changelog",
    { name = "store:table", open = of_sediment "table" },
    { name = "store:table, on a broker", open = of_sediment("table", nil, true),
      needs_broker = true },
    { name = "librdkafka, on a broker", open = librdkafka, needs_broker = true },
  },
  {
    title = "In memory, warm: from the saved state",
    { name = "store:table, snapshot", open = of_sediment("table", { snapshot = true }) },
    { name = "SQLite", open = sqlite_to_table },
    { name = "LMDB", open = lmdb_to_table },
  },
}

return sides
