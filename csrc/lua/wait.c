/* Waiting: for records, what topics, partitions and iterators share of it; for any of several partitions; for a flush, by looking. A wait blocks the Lua state's thread, but not its signals. */
#include "lua/local.h"
#include "store/topic.h"

int sdml_push_waited(lua_State *L, int rc, sdm_log *log) {
  int64_t end = -1;
  if (rc == 1) rc = sdm_log_latest(log, &end);
  return sdml_done_if_found(L, rc < 0 ? rc : end >= 0, end);
}

/* ---- for any of several partitions ---- */

/* Field i of the table at 1: topic, partition and offset stand in turn. Pushes it. */
static int64_t number_at(lua_State *L, int i, const char *name) {
  lua_rawgeti(L, 1, i);
  return sdml_int(L, 1, -1, name);
}

/* Nothing is allocated, so that no finalizer closes what was just asked for. */
static int gather(lua_State *L, sdm_awaited *of, int count) {
  const sdml_topic *checked = NULL;
  sdm_log *const *logs = NULL;
  int known = 0;
  for (int i = 0; i < count; i++) {
    lua_settop(L, 3);
    lua_rawgeti(L, 1, 3 * i + 1);
    sdml_topic *t = sdml_topic_check(L, 4);
    int64_t partition = number_at(L, 3 * i + 2, "partition");
    of[i].offset = number_at(L, 3 * i + 3, "offset");
    /* Checking a read-only topic takes a system call, so it is done once for all its partitions. */
    if (t != checked) known = count > 1 ? sdm_topic_logs(t->topic, sdml_last_now(t->store), &logs) : 0;
    checked = t;
    if (partition >= 0 && partition < known) {
      of[i].log = logs[partition];
      continue;
    }
    known = 0;
    int rc = sdm_topic_log(t->topic, (int32_t)partition, sdml_last_now(t->store), &of[i].log);
    if (rc < 0) return rc;
  }
  return 0;
}

/* core.wait_any({topic, partition, offset, topic, partition, offset, ...} [, timeout_ms]) -> whether any of the partitions has a record at its offset or behind
** it, in time | nil, message, code. What a signal's handler does may change anything: each slice begins with the table. */
int sdml_wait_any(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_settop(L, 2);
  int count = (int)lua_rawlen(L, 1) / 3, rc;
  int64_t until = sdml_until(sdml_timeout(L, 2, 2));
  sdm_awaited *of = lua_newuserdata(L, sizeof *of * (size_t)count);
  do {
    rc = gather(L, of, count);
    if (rc == 0) rc = sdm_logs_wait(of, (size_t)count, sdml_slice(until));
  } while (sdml_waits_on(L, rc, until));
  return sdml_done_with_bool(L, rc < 0 ? rc : rc == 1);
}

/* ---- for a flush ---- */

/* core.flush_begin(topic, partition [, delete_before]) -> ticket | nil, message, code */
int sdml_flush_begin(lua_State *L) {
  uint64_t ticket = 0;
  sdml_topic *t = sdml_topic_check(L, 1);
  int64_t before = lua_isnoneornil(L, 3) ? 0 : sdml_int(L, 3, 3, "offset");
  int rc = sdm_topic_delete_begin(t->topic, (int32_t)sdml_int(L, 2, 2, "partition"), before, sdml_last_now(t->store), &ticket);
  return sdml_done_with(L, rc, (int64_t)ticket);
}

/* core.flush_poll(topic, partition, ticket [, ms]) -> durable offset | nil while it is not done | nil, message, code. Waits so long at most */
int sdml_flush_poll(lua_State *L) {
  int64_t durable = 0;
  sdml_topic *t = sdml_topic_check(L, 1);
  int64_t partition = sdml_int(L, 2, 2, "partition"), ticket = sdml_int(L, 3, 3, "ticket"), ms = lua_isnoneornil(L, 4) ? 0 : sdml_int(L, 4, 4, "ms");
  int rc = sdm_topic_flush_wait(t->topic, (int32_t)partition, (uint64_t)ticket, ms, &durable);
  return sdml_done_if_found(L, rc, durable);
}
