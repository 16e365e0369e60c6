-- The workload of transactions.lua on each store. `banks[name](directory, sync, create, alone)`
-- returns the functions `transfer(from, to)`, `total()` and `close()`.
local ffi = require "ffi" ---@type any
local sediment = require "sediment"
require "tables.lmdb" -- for its declarations

ffi.cdef [[
void mdb_env_close(void *env);
int mdb_env_set_maxdbs(void *env, unsigned count);
int mdb_stat(void *txn, unsigned dbi, size_t *stat);
int sqlite3_open_v2(const char *path, void **db, int flags, const char *vfs);
int sqlite3_close_v2(void *db);
int sqlite3_busy_timeout(void *db, int ms);
int sqlite3_exec(void *db, const char *sql, void *callback, void *argument, char **message);
int sqlite3_prepare_v2(void *db, const char *sql, int size, void **statement, const char **tail);
int sqlite3_bind_blob(void *statement, int i, const char *bytes, int size, void *destructor);
int sqlite3_bind_int(void *statement, int i, int value);
int sqlite3_column_int(void *statement, int i);
int sqlite3_step(void *statement);
int sqlite3_reset(void *statement);
int sqlite3_finalize(void *statement);
]]

local KEYS, BALANCE, EVENT = 100000, 1000, ("e"):rep(100)
local banks, keys = { KEYS = KEYS, BALANCE = BALANCE }, {}
for i = 1, KEYS do keys[i] = ("account:%08d"):format(i) end

---@return string, string
function banks.two_keys()
  local from = math.random(KEYS)
  return keys[from], keys[(from + math.random(KEYS - 1) - 1) % KEYS + 1]
end

local function sum(balance_of)
  local total = 0
  for _, key in ipairs(keys) do total = total + balance_of(key) end
  return total
end

---@param directory string
---@param sync boolean
---@param create? boolean
---@return table
function banks.sediment(directory, sync, create)
  local store = assert(sediment.open(directory .. "/store")) ---@type any
  local accounts = assert(store:kv "accounts")
  local events, options = assert(store:topic("events", {})), { sync = sync }
  for i = 1, create and KEYS or 0 do assert(accounts:put(keys[i], BALANCE)) end
  local from, to
  local function transfer(tx)
    local a, b = tonumber(tx:get(accounts, from)), tonumber(tx:get(accounts, to))
    tx:put(accounts, from, a - 5)
    tx:put(accounts, to, b + 5)
    tx:append(events, from, EVENT)
  end
  return {
    transfer = function(a, b)
      from, to = a, b
      assert(store:transaction(transfer, options))
    end,
    total = function() return sum(function(key) return tonumber(accounts:get(key)) end) end,
    close = function() assert(accounts:close() and store:close()) end,
  }
end

local SQLITE_SETUP = [[
PRAGMA page_size = 1024; PRAGMA locking_mode = %s; PRAGMA journal_mode = WAL;
PRAGMA synchronous = %s; PRAGMA cache_size = -65536; PRAGMA mmap_size = 1073741824;
PRAGMA wal_autocheckpoint = %d;]]
local SQLITE_SCHEMA = [[
CREATE TABLE accounts (key BLOB PRIMARY KEY, balance INTEGER) WITHOUT ROWID;
CREATE TABLE events (id INTEGER PRIMARY KEY, key BLOB, value BLOB);]]
local SQLITE_READWRITE_CREATE_NOMUTEX, SQLITE_ROW, SQLITE_DONE = 0x8006, 100, 101

---@param directory string
---@param sync boolean
---@param create? boolean
---@param alone? boolean no other process opens the database
---@return table
function banks.sqlite(directory, sync, create, alone)
  local C, out, statements = ffi.load "sqlite3", ffi.new "void *[1]", {}
  assert(C.sqlite3_open_v2(directory .. "/db", out, SQLITE_READWRITE_CREATE_NOMUTEX, nil) == 0)
  local db = out[0]
  C.sqlite3_busy_timeout(db, 60000)
  local setup = SQLITE_SETUP:format(alone and "EXCLUSIVE" or "NORMAL", sync and "FULL" or "OFF",
    sync and 1000 or 10000)
  assert(C.sqlite3_exec(db, setup .. (create and SQLITE_SCHEMA or ""), nil, nil, nil) == 0)
  local function prepare(sql)
    assert(C.sqlite3_prepare_v2(db, sql, -1, out, nil) == 0)
    statements[#statements + 1] = out[0]
    return out[0]
  end
  local begin, commit = prepare "BEGIN IMMEDIATE", prepare "COMMIT"
  local read = prepare "SELECT balance FROM accounts WHERE key = ?1"
  local write = prepare(create and "INSERT INTO accounts VALUES (?1, ?2)"
    or "UPDATE accounts SET balance = balance + ?2 WHERE key = ?1")
  local append = prepare "INSERT INTO events (key, value) VALUES (?1, ?2)"
  local function run(statement)
    assert(C.sqlite3_step(statement) == SQLITE_DONE)
    C.sqlite3_reset(statement)
  end
  local function get(key)
    C.sqlite3_bind_blob(read, 1, key, #key, nil)
    assert(C.sqlite3_step(read) == SQLITE_ROW)
    local balance = C.sqlite3_column_int(read, 0)
    C.sqlite3_reset(read)
    return balance
  end
  local function put(key, balance)
    C.sqlite3_bind_blob(write, 1, key, #key, nil)
    C.sqlite3_bind_int(write, 2, balance)
    run(write)
  end
  run(begin)
  for i = 1, create and KEYS or 0 do put(keys[i], BALANCE) end
  run(commit)
  return {
    transfer = function(from, to)
      run(begin)
      put(from, -5)
      put(to, 5)
      C.sqlite3_bind_blob(append, 1, from, #from, nil)
      C.sqlite3_bind_blob(append, 2, EVENT, #EVENT, nil)
      run(append)
      run(commit)
    end,
    total = function() return sum(get) end,
    close = function()
      for _, statement in ipairs(statements) do C.sqlite3_finalize(statement) end
      C.sqlite3_close_v2(db)
    end,
  }
end

local MDB_NOSYNC, MDB_WRITEMAP, MDB_CREATE = 0x10000, 0x80000, 0x40000
local MDB_INTEGERKEY, MDB_APPEND = 0x08, 0x20000

local function lmdb(directory, create, flags)
  local C, handles = ffi.load "lmdb", ffi.new "void *[2]"
  local tables, pair, stat = ffi.new "unsigned[2]", ffi.new "MDB_val[2]", ffi.new "size_t[5]"
  local key, value, id = pair + 0, pair + 1, ffi.new "size_t[1]"
  local function check(rc) assert(rc == 0, rc) end
  check(C.mdb_env_create(handles))
  check(C.mdb_env_set_mapsize(handles[0], 2 ^ 32))
  check(C.mdb_env_set_maxdbs(handles[0], 2))
  check(C.mdb_env_open(handles[0], directory, flags, tonumber("600", 8)))
  local function begin() check(C.mdb_txn_begin(handles[0], nil, 0, handles + 1)) end
  local function commit() check(C.mdb_txn_commit(handles[1])) end
  local function get(k)
    key.mv_data, key.mv_size = k, #k
    check(C.mdb_get(handles[1], tables[0], key, value))
    return tonumber(ffi.string(value.mv_data, value.mv_size))
  end
  local function put(k, balance)
    local text = tostring(balance)
    key.mv_data, key.mv_size, value.mv_data, value.mv_size = k, #k, text, #text
    check(C.mdb_put(handles[1], tables[0], key, value, 0))
  end
  begin()
  check(C.mdb_dbi_open(handles[1], "accounts", MDB_CREATE, tables))
  check(C.mdb_dbi_open(handles[1], "events", MDB_CREATE + MDB_INTEGERKEY, tables + 1))
  for i = 1, create and KEYS or 0 do put(keys[i], BALANCE) end
  check(C.mdb_stat(handles[1], tables[1], stat))
  id[0] = stat[4] -- the number of events
  commit()
  return {
    transfer = function(from, to)
      begin()
      local a, b, event = get(from), get(to), from .. EVENT
      put(from, a - 5)
      put(to, b + 5)
      id[0] = id[0] + 1
      key.mv_data, key.mv_size = ffi.cast("const char *", id), ffi.sizeof(id)
      value.mv_data, value.mv_size = event, #event
      check(C.mdb_put(handles[1], tables[1], key, value, MDB_APPEND))
      commit()
    end,
    total = function()
      begin()
      local total = sum(get)
      commit()
      return total
    end,
    close = function() C.mdb_env_close(handles[0]) end,
  }
end

---@param directory string
---@param create? boolean
---@return table
function banks.lmdb(directory, _, create) return lmdb(directory, create, MDB_NOSYNC) end

---@param directory string
---@param create? boolean
---@return table
function banks.writemap(directory, _, create)
  return lmdb(directory, create, MDB_NOSYNC + MDB_WRITEMAP)
end

return banks
