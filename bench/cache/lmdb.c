/* LMDB at its fastest: a writable map, no sync, and one transaction for all writes or reads. */
#include <fcntl.h>
#include <lmdb.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "peers.h"

static struct {
  MDB_env *env;
  MDB_dbi dbi;
  MDB_txn *reading;
} db;

static void check(lua_State *L, int rc) {
  if (rc != MDB_SUCCESS) luaL_error(L, "LMDB: %s", mdb_strerror(rc));
}

int peer_lmdb_open(lua_State *L) {
  constexpr unsigned FLAGS = MDB_NOSYNC | MDB_WRITEMAP | MDB_NOTLS;
  check(L, mdb_env_create(&db.env));
  check(L, mdb_env_set_mapsize(db.env, (size_t)1 << 34));
  check(L, mdb_env_open(db.env, luaL_checkstring(L, 1), FLAGS, 0600));
  check(L, mdb_txn_begin(db.env, NULL, MDB_RDONLY, &db.reading));
  check(L, mdb_dbi_open(db.reading, NULL, 0, &db.dbi));
  return 0;
}

int peer_lmdb_replay(lua_State *L) {
  int fd = open(luaL_checkstring(L, 1), O_RDONLY);
  size_t size = (size_t)lseek(fd, 0, SEEK_END);
  char *text = mmap(NULL, size, PROT_READ, MAP_SHARED | MAP_POPULATE, fd, 0);
  if (text == MAP_FAILED) return luaL_error(L, "cannot map the changelog");

  MDB_txn *writing;
  mdb_txn_reset(db.reading);
  check(L, mdb_txn_begin(db.env, NULL, 0, &writing));
  for (char *line = text; line < text + size;) {
    char *tab = rawmemchr(line, '\t'), *end = rawmemchr(tab, '\n');
    MDB_val key = {(size_t)(tab - line), line}, value = {(size_t)(end - tab - 1), tab + 1};
    bool is_tombstone = value.mv_size == 0;
    check(L, is_tombstone ? mdb_del(writing, db.dbi, &key, NULL)
                          : mdb_put(writing, db.dbi, &key, &value, 0));
    line = end + 1;
  }
  check(L, mdb_txn_commit(writing));
  check(L, mdb_txn_renew(db.reading));
  munmap(text, size);
  close(fd);
  return 0;
}

int peer_lmdb_get(lua_State *L) {
  MDB_val key, value;
  key.mv_data = (void *)luaL_checklstring(L, 1, &key.mv_size);
  int rc = mdb_get(db.reading, db.dbi, &key, &value);
  if (rc == MDB_NOTFOUND) return 0;
  check(L, rc);
  lua_pushlstring(L, value.mv_data, value.mv_size);
  return 1;
}

int peer_lmdb_scan(lua_State *L) {
  MDB_cursor *cursor;
  MDB_val key, value;
  check(L, mdb_cursor_open(db.reading, db.dbi, &cursor));
  while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == MDB_SUCCESS) {
    lua_pushlstring(L, key.mv_data, key.mv_size);
    lua_pushlstring(L, value.mv_data, value.mv_size);
    lua_rawset(L, 1);
  }
  mdb_cursor_close(cursor);
  return 1;
}
