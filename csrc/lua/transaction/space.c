/* Disk space for queues and jobs (lua/sediment/local/space.lua), and for their commands. */
#include "inspect/status.h"
#include "log/read/reader.h"
#include "lua/table/map.h"
#include "store/background.h"
#include "store/catch_up.h"
#include "store/transaction/shrink.h"
#include "store/topic.h"
#include "store/upkeep.h"

static const char LOAN[] = "sediment.loan";

typedef struct loan {
  sdml_object object;
  sdm_store *store; /* a reference; NULL once it has ended */
  sdm_file *file;
} loan;

static int loan_repay(lua_State *L) {
  loan *l = sdml_self(L, LOAN);
  if (!l->store) return 0;
  sdm_store_repay(l->store, l->file);
  sdm_store_unref(l->store);
  l->store = NULL;
  return 0;
}

/* core.borrow_space(store, most?) -> a loan, or nothing if the reserve cannot be released */
static int borrow_space(lua_State *L) {
  int64_t most = lua_isnoneornil(L, 2) ? INT64_MAX : sdml_int(L, 2, 2, "most");
  loan *l = sdml_new(L, sizeof(loan), LOAN, 0);
  sdm_store *s = sdml_store_check(L, 1)->store;
  if (!sdm_store_borrow(s, most, &l->file)) return 0;
  l->store = sdm_store_ref(s);
  return 1;
}

/* core.expect_space(map) */
static int expect_space(lua_State *L) {
  sdm_table_expect_space(sdml_map_check(L, 1)->table);
  return 0;
}

/* core.disk_room(store) -> the free and reserved bytes, whether the disk is full, and whether the
** store has background work */
static int disk_room(lua_State *L) {
  sdm_store *s = sdml_store_check(L, 1)->store;
  bool is_full;
  int64_t room = sdm_store_room(s, &is_full);
  sdml_pushint(L, room);
  lua_pushboolean(L, is_full);
  lua_pushboolean(L, s->background != NULL);
  return 3;
}

/* core.measure_topic(topic) -> the fields of sdm_topic_space | nil, message, code */
static int measure_topic(lua_State *L) {
  sdm_topic_space space;
  sdml_topic *t = sdml_topic_check(L, 1);
  int rc = sdm_topic_measure(t->topic, sdml_last_now(t->store), &space);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, space.clean);
  sdml_pushint(L, space.closed);
  sdml_pushint(L, space.active);
  return 3;
}

/* core.shrink_topic(topic, purges) -> true | nil, message, code */
static int shrink_topic(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  int rc = sdm_store_check_writable(t->topic->store);
  if (rc == 0) rc = sdm_topic_shrink(t->topic, lua_toboolean(L, 2), sdml_last_now(t->store));
  return sdml_done(L, rc);
}

/* core.compact_bookkeeping(store) */
static int compact_bookkeeping(lua_State *L) {
  sdm_store *s = sdml_store_check(L, 1)->store;
  sdm_catch_up_bookkeeping(s, sdm_store_now(s));
  return 0;
}

/* core.release_old_files(store) */
static int release_old_files(lua_State *L) {
  sdm_store *s = sdml_store_check(L, 1)->store;
  if (!s->background && sdm_store_check_writable(s) == 0) sdm_release_old_files(s);
  return 0;
}

/* core.release_iterator(iterator) closes the files of a local `records` that was left early. */
static int release_iterator(lua_State *L) {
  for (int i = 1; lua_getupvalue(L, 1, i); i++) {
    sdml_reader *r = sdml_object_at(L, lua_gettop(L), SDML_READER);
    if (r && r->reader && !*r->closed && !r->busy) sdm_reader_release(r->reader);
    lua_pop(L, 1);
  }
  return 0;
}

/* core.overdue_topic(store, since, at) -> its name, if there is one */
static int overdue_topic(lua_State *L) {
  int64_t since = sdml_int(L, 2, 2, "since"), at = sdml_int(L, 3, 3, "at");
  char name[SDM_TOPIC_NAME_MAX + 1];
  if (!sdm_store_find_overdue(sdml_store_check(L, 1)->store, since, at, name)) return 0;
  lua_pushstring(L, name);
  return 1;
}

void sdml_add_space(lua_State *L) {
  static const luaL_Reg methods[] = {{"repay", loan_repay}, {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", loan_repay}, {NULL, NULL}};
  static const luaL_Reg functions[] = {
      {"borrow_space", borrow_space},
      {"expect_space", expect_space},
      {"disk_room", disk_room},
      {"measure_topic", measure_topic},
      {"shrink_topic", shrink_topic},
      {"compact_bookkeeping", compact_bookkeeping},
      {"overdue_topic", overdue_topic},
      {"release_iterator", release_iterator},
      {"release_old_files", release_old_files},
      {NULL, NULL},
  };
  sdml_functions(L, functions);
  sdml_class(L, LOAN, methods, meta);
  lua_pop(L, 1);
}
