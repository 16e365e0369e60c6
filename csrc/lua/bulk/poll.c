/* The inner loops of a local consumer. */
#include "log/read/reader.h"
#include "lua/bulk/bulk.h"
#include "store/topic.h"

/* Unlike sdm_reader_next, this continues with the records appended since the reader was opened. */
static inline int next(sdm_reader *r, sdm_record *out) {
  int rc = sdm_reader_next(r, out);
  while (rc == 0 && (rc = sdm_reader_wait(r, 0)) == 1) rc = sdm_reader_next(r, out);
  return rc;
}

/* core.fill(reader, list or record buffer, room, bytes_left, topic, partition) -> the number of
** records added, their size [, message and code of the failure that stopped it] */
static int fill(lua_State *L) {
  lua_settop(L, 6);
  int names = sdml_push_field_names(L), rc = 0;
  sdml_buffer *buffer = lua_istable(L, 2) ? NULL : luaL_checkudata(L, 2, SDML_BUFFER);
  int64_t room = sdml_int(L, 3, 3, "room"), bytes_left = sdml_int(L, 4, 4, "bytes");
  int64_t count = 0, bytes = 0, length = (int64_t)lua_rawlen(L, 2);
  sdml_reader *r = luaL_checkudata(L, 1, SDML_READER);
  if (*r->closed || !r->reader) return sdml_use_after_close(L, *r->closed ? "store" : "reader");
  if (r->busy) return luaL_error(L, "this consumer was re-entered by a finalizer");
  /* A finalizer may close the consumer at any allocation; the record's bytes must outlive that. */
  r->busy = true;
  for (; rc >= 0 && count < room && bytes < bytes_left; count++) {
    sdm_record record;
    rc = next(r->reader, &record);
    if (rc != 1) break;
    bytes += sdml_record_size(&record);
    if (buffer) {
      rc = sdml_buffer_add(buffer, &record);
      sdml_buffer_note_codec(buffer, sdm_reader_codec(r->reader));
    } else {
      sdml_push_polled(L, names, &record);
      lua_rawseti(L, 2, (int)++length);
    }
  }
  r->busy = false;
  sdml_pushint(L, count);
  sdml_pushint(L, bytes);
  if (rc >= 0) return 2;
  int pushed = sdml_fail(L, rc);
  lua_remove(L, -pushed);
  return pushed + 1;
}

/* core.new_list(capacity) */
static int new_list(lua_State *L) {
  lua_createtable(L, (int)luaL_checkinteger(L, 1), 0);
  return 1;
}

/* core.moved(topic, {[partition + 1] = log end or false}) -> {partitions whose end differs or
** cannot be read} | nil, message, code */
static int moved(lua_State *L) {
  sdm_log *const *logs;
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_newtable(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  int found = 0, count = sdm_topic_logs(t->topic, sdml_last_now(t->store), &logs);
  if (count < 0) return sdml_fail(L, count);
  const sdm_log *previous = NULL;
  for (int p = 0; p < count; p++) {
    lua_rawgeti(L, 2, p + 1);
    int64_t end, known = lua_toboolean(L, -1) ? lua_tointeger(L, -1) : -1;
    lua_pop(L, 1);
    if (known < 0) continue;
    previous = sdm_log_latest_after(logs[p], previous, &end) == 0 ? logs[p] : NULL;
    if (previous && end == known) continue;
    lua_pushinteger(L, p);
    lua_rawseti(L, -2, ++found);
  }
  return 1;
}

/* core.range_reader(topic or standalone partition, partition, from, to or nil, uncommitted)
** -> reader | nil, message, code */
static int range_reader(lua_State *L) {
  int64_t partition = sdml_int(L, 2, 2, "partition"), from = sdml_int(L, 3, 3, "from");
  int64_t to = lua_isnoneornil(L, 4) ? SDM_TO_END : sdml_int(L, 4, 4, "to");
  unsigned flags = lua_toboolean(L, 5) ? SDM_READ_UNCOMMITTED : 0;
  sdml_reader *r = sdml_new(L, sizeof *r, SDML_READER, 1);
  sdml_partition *standalone = sdml_object_at(L, 1, SDML_PARTITION);
  sdm_log *log = NULL;
  int rc = 0;
  if (standalone) {
    if (standalone->closed) return sdml_use_after_close(L, "partition");
    r->closed = &standalone->closed;
    log = standalone->log;
  } else {
    sdml_topic *t = sdml_topic_check(L, 1);
    r->closed = &t->store->closed;
    rc = sdm_topic_log(t->topic, (int32_t)partition, sdml_last_now(t->store), &log);
  }
  if (rc >= 0) rc = sdm_reader_open(log, from, to, flags, &r->reader);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

const luaL_Reg sdml_polling_functions[] = {{"fill", fill},
                                           {"new_list", new_list},
                                           {"moved", moved},
                                           {"range_reader", range_reader},
                                           {NULL, NULL}};
