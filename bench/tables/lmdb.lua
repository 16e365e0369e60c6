-- LMDB through the FFI, used as lua-resty-lmdb uses it: one read transaction that is renewed for
-- each get. Like Sediment, it does not sync.
local ffi = require "ffi" ---@type any

ffi.cdef [[
typedef struct MDB_val { size_t mv_size; const char *mv_data; } MDB_val;
int mdb_env_create(void **env);
int mdb_env_set_mapsize(void *env, size_t size);
int mdb_env_open(void *env, const char *path, unsigned flags, unsigned mode);
int mdb_txn_begin(void *env, void *parent, unsigned flags, void **txn);
int mdb_txn_commit(void *txn);
int mdb_txn_renew(void *txn);
void mdb_txn_reset(void *txn);
int mdb_dbi_open(void *txn, const char *name, unsigned flags, unsigned *dbi);
int mdb_get(void *txn, unsigned dbi, MDB_val *key, MDB_val *value);
int mdb_put(void *txn, unsigned dbi, MDB_val *key, MDB_val *value, unsigned flags);
int mdb_cursor_open(void *txn, unsigned dbi, void **cursor);
int mdb_cursor_renew(void *txn, void *cursor);
int mdb_cursor_get(void *cursor, MDB_val *key, MDB_val *value, int operation);
]]

local MDB_NOSYNC, MDB_RDONLY, MDB_WRITEMAP, MDB_NOTLS = 0x10000, 0x20000, 0x80000, 0x200000
local MDB_NEXT, MDB_PREV, MDB_SET_RANGE = 8, 12, 17

local function check(rc) assert(rc == 0, rc) end

-- Adds `ceiling`, and `range` with the options `after`, `reverse` and `limit`.
local function add_order(cache, C, txn, cursor)
  local key, value = cache.pair + 0, cache.pair + 1

  local function seek(k)
    key.mv_data, key.mv_size = k, #k
    C.mdb_txn_renew(txn)
    C.mdb_cursor_renew(txn, cursor)
    return C.mdb_cursor_get(cursor, key, value, MDB_SET_RANGE) == 0
  end

  local function current()
    local k, v = ffi.string(key.mv_data, key.mv_size), ffi.string(value.mv_data, value.mv_size)
    return k, v
  end

  function cache.ceiling(_, wanted)
    local k, v
    if seek(wanted) then k, v = current() end
    C.mdb_txn_reset(txn)
    return k, v
  end

  -- `after` must exist.
  function cache.range(_, options)
    local left, step = options.limit, options.reverse and MDB_PREV or MDB_NEXT
    C.mdb_txn_reset(txn)
    assert(seek(options.after))
    return function()
      left = left - 1
      if left >= 0 and C.mdb_cursor_get(cursor, key, value, step) == 0 then return current() end
      C.mdb_txn_reset(txn)
    end
  end
  return cache
end

---@param directory string
---@param load? fun(put: function) runs in one transaction
---@param has_writemap? boolean
---@return table
return function(directory, load, has_writemap)
  local flags = MDB_NOSYNC + MDB_NOTLS + (has_writemap and MDB_WRITEMAP or 0)
  directory = directory .. (has_writemap and "/writemap" or "/lmdb")
  if load then assert(require("lfs").mkdir(directory)) end
  local C, handles = ffi.load "lmdb", ffi.new "void *[4]"
  local dbi, pair = ffi.new "unsigned[1]", ffi.new "MDB_val[2]"
  local key, value = pair + 0, pair + 1
  check(C.mdb_env_create(handles))
  check(C.mdb_env_set_mapsize(handles[0], 2 ^ 34))
  check(C.mdb_env_open(handles[0], directory, flags, tonumber("600", 8)))
  check(C.mdb_txn_begin(handles[0], nil, MDB_RDONLY, handles + 1))
  check(C.mdb_dbi_open(handles[1], nil, 0, dbi))
  check(C.mdb_cursor_open(handles[1], dbi[0], handles + 3))
  C.mdb_txn_reset(handles[1])

  local function write(k, v)
    key.mv_data, key.mv_size, value.mv_data, value.mv_size = k, #k, v, #v
    check(C.mdb_put(handles[2], dbi[0], key, value, 0))
  end

  local function transaction(f, a, b)
    check(C.mdb_txn_begin(handles[0], nil, 0, handles + 2))
    f(a, b)
    return C.mdb_txn_commit(handles[2]) == 0
  end

  local function get(_, k)
    key.mv_data, key.mv_size = k, #k
    C.mdb_txn_renew(handles[1])
    check(C.mdb_get(handles[1], dbi[0], key, value))
    local result = ffi.string(value.mv_data, value.mv_size)
    C.mdb_txn_reset(handles[1])
    return result
  end

  if load then assert(transaction(load, write)) end
  local function put(_, k, v) return transaction(write, k, v) end
  return add_order({ pair = pair, get = get, put = put }, C, handles[1], handles[3])
end
