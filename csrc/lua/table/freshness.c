/* Cheap checks of whether a topic has changed (lua/sediment/table/{freshness,retention}.lua). */
#include <time.h>

#include "log/log.h"
#include "lua/table/map.h"
#include "store/topic.h"

enum { CHECKS_PER_SECOND = 64 };

/* Mapped files outlive their directory, and would hide all writes to a store that replaces it. */
static __attribute__((noinline)) int check_directory(sdml_topic *t, int64_t second) {
  sdm_log *log = t->topic->logs ? t->topic->logs[0] : NULL;
  if (!log || !log->control) return 0;
  int rc = sdm_log_in_place(log);
  if (second != t->checked_second || rc != 1) t->checks = 0;
  t->checked_second = second;
  t->checks += rc == 1;
  /* Deleting or importing a topic also moves the directory, but sets this flag first. */
  if (rc != 0 || atomic_load(&log->control->deleted) != SDM_GONE_NOT) return rc;
  return sdm_fail(SDM_IO, "%s was removed or replaced while in use; open the store again",
                  log->dir);
}

/* A check is a system call, and any finer clock would add a third to a read's time. */
static inline int check_in_place(sdml_topic *t) {
  int64_t second = time(NULL);
  bool is_recent = second == t->checked_second && t->checks >= CHECKS_PER_SECOND;
  return is_recent ? 0 : check_directory(t, second);
}

int sdml_ffi_map_is_current(sdml_map *m) {
  return m->table && m->topic->topic &&
         sdm_table_shows_all(m->table, m->topic->topic, &m->current_sum) &&
         check_in_place(m->topic) >= 0;
}

/* core.check_topic(topic) -> true if it still exists at its path | nil, message, code */
static int check_topic(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  int rc = sdm_topic_check(t->topic);
  if (rc >= 0) rc = check_in_place(t);
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushboolean(L, 1);
  return 1;
}

/* core.map_is_current(map) -> whether it is known to show every record of its local topic */
static int map_is_current(lua_State *L) {
  lua_pushboolean(L, sdml_ffi_map_is_current(sdml_map_check(L, 1)));
  return 1;
}

/* core.config_version(topic) -> a number that changes with its configs | nil, message, code */
static int config_version(lua_State *L) {
  sdm_topic *topic = sdml_topic_check(L, 1)->topic;
  int rc = sdm_topic_check(topic);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, topic->generation % ((uint64_t)1 << 52));
  return 1;
}

void sdml_open_freshness(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"map_is_current", map_is_current},
      {"check_topic", check_topic},
      {"config_version", config_version},
      {NULL, NULL},
  };
  sdml_functions(L, functions);
}
