/* LMDB for Lua 5.4 at its fastest: a writable map, no sync, and one transaction for each call. The
** functions are called as methods, but there is only one database. */
#include <lauxlib.h>
#include <lmdb.h>

static struct {
  MDB_env *env;
  MDB_dbi dbi;
  MDB_txn *reading;
  MDB_cursor *cursor;
  lua_Integer left; /* in the current range */
} db;

static void check(lua_State *L, int rc) {
  if (rc != MDB_SUCCESS) luaL_error(L, "LMDB: %s", mdb_strerror(rc));
}

static MDB_val bytes_at(lua_State *L, int arg) {
  size_t size = 0;
  union {
    const char *text;
    void *data;
  } bytes = {luaL_checklstring(L, arg, &size)};
  return (MDB_val){size, bytes.data};
}

static int db_get(lua_State *L) {
  MDB_val key = bytes_at(L, 2), value = {0};
  check(L, mdb_txn_renew(db.reading));
  check(L, mdb_get(db.reading, db.dbi, &key, &value));
  lua_pushlstring(L, value.mv_data, value.mv_size);
  mdb_txn_reset(db.reading);
  return 1;
}

static int db_put(lua_State *L) {
  MDB_val key = bytes_at(L, 2), value = bytes_at(L, 3);
  MDB_txn *writing = NULL;
  check(L, mdb_txn_begin(db.env, NULL, 0, &writing));
  check(L, mdb_put(writing, db.dbi, &key, &value, 0));
  lua_pushboolean(L, mdb_txn_commit(writing) == MDB_SUCCESS);
  return 1;
}

static int next_pair(lua_State *L) {
  MDB_val key, value;
  if (db.left-- == 0 || mdb_cursor_get(db.cursor, &key, &value, MDB_NEXT) != MDB_SUCCESS) {
    mdb_txn_reset(db.reading);
    return 0;
  }
  lua_pushlstring(L, key.mv_data, key.mv_size);
  lua_pushlstring(L, value.mv_data, value.mv_size);
  return 2;
}

/* db:range { after = an existing key, limit = n }, for a loop that runs to its end */
static int db_range(lua_State *L) {
  lua_getfield(L, 2, "after");
  lua_getfield(L, 2, "limit");
  MDB_val key = bytes_at(L, 3), value;
  db.left = luaL_checkinteger(L, 4);
  check(L, mdb_txn_renew(db.reading));
  check(L, mdb_cursor_renew(db.reading, db.cursor));
  check(L, mdb_cursor_get(db.cursor, &key, &value, MDB_SET_RANGE));
  lua_pushcfunction(L, next_pair);
  return 1;
}

static int db_open(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"get", db_get}, {"put", db_put}, {"range", db_range}, {NULL, NULL}};
  check(L, mdb_env_create(&db.env));
  check(L, mdb_env_set_mapsize(db.env, (size_t)1 << 34));
  check(L,
        mdb_env_open(db.env, luaL_checkstring(L, 1), MDB_NOSYNC | MDB_WRITEMAP | MDB_NOTLS, 0600));
  check(L, mdb_txn_begin(db.env, NULL, MDB_RDONLY, &db.reading));
  check(L, mdb_dbi_open(db.reading, NULL, 0, &db.dbi));
  check(L, mdb_cursor_open(db.reading, db.dbi, &db.cursor));
  mdb_txn_reset(db.reading);
  luaL_newlib(L, methods);
  return 1;
}

__attribute__((visibility("default"))) int luaopen_lmdb_module(lua_State *L);

int luaopen_lmdb_module(lua_State *L) {
  lua_pushcfunction(L, db_open);
  return 1;
}
