/* Binding for store/task. A function that begins a task returns it, false if there is nothing to
** do, or nil, message, code. */
#include "store/task/task.h"

#include "lua/table/map.h"
#include "store/topic.h"

static const char TASK[] = "sediment.task";

typedef struct handle {
  sdml_object object;
  sdm_task *task;
} handle;

/* Call it before checking other objects: allocating can run a finalizer that closes them. */
static sdm_task **new_handle(lua_State *L) {
  return &((handle *)sdml_new(L, sizeof(handle), TASK, 0))->task;
}

static int push_begun(lua_State *L, int rc, sdm_task *const *task) {
  if (rc < 0) return sdml_fail(L, rc);
  if (!*task) lua_pushboolean(L, 0);
  return 1;
}

/* task:poll() -> whether it has ended | nil, message, code */
static int task_poll(lua_State *L) {
  const handle *h = sdml_self(L, TASK);
  int rc = h->task ? sdm_task_poll(h->task) : 1;
  if (rc == SDM_NO_MEMORY) rc = SDM_IO; /* Raising it would fail every later poll of the task. */
  return sdml_done_with_bool(L, rc);
}

static int task_close(lua_State *L) {
  handle *h = sdml_self(L, TASK);
  sdm_task_close(h->task);
  h->task = NULL;
  return 0;
}

/* core.begin_reserve(topic, partition, count) */
static int begin_reserve(lua_State *L) {
  int64_t partition = sdml_int(L, 2, 2, "partition"), count = sdml_int(L, 3, 3, "count");
  sdm_task **task = new_handle(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  int rc = sdm_task_reserve(t->topic, (int32_t)partition, count, sdml_last_now(t->store), task);
  return push_begun(L, rc, task);
}

/* core.begin_expiry(topic) */
static int begin_expiry(lua_State *L) {
  sdm_task **task = new_handle(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  return push_begun(L, sdm_task_enable_expiry(t->topic, sdml_last_now(t->store), task), task);
}

/* core.begin_kind(topic, kind) */
static int begin_kind(lua_State *L) {
  sdm_topic_kind kind = sdml_check_kind(L, 2);
  sdm_task **task = new_handle(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  return push_begun(L, sdm_task_claim_kind(t->topic, kind, sdml_last_now(t->store), task), task);
}

/* core.begin_view_status(topic, status) */
static int begin_view_status(lua_State *L) {
  sdm_view_status status = (sdm_view_status)luaL_checkoption(L, 2, NULL, SDM_VIEW_STATUSES);
  sdm_task **task = new_handle(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  int rc = sdm_task_set_view_status(t->topic, status, sdml_last_now(t->store), task);
  return push_begun(L, rc, task);
}

/* core.begin_partitions(topic, count) */
static int begin_partitions(lua_State *L) {
  int64_t count = sdml_int(L, 2, 2, "count");
  sdm_task **task = new_handle(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  int rc = sdm_task_add_partitions(t->topic, count, sdml_last_now(t->store), task);
  return push_begun(L, rc, task);
}

/* core.begin_reopen(map) */
static int begin_reopen(lua_State *L) {
  sdm_task **task = new_handle(L);
  sdml_map *m = sdml_map_check(L, 1);
  int rc = sdm_task_reopen_table(m->table, m->topic->topic, sdml_last_now(m->topic->store), task);
  return push_begun(L, rc, task);
}

/* core.begin_snapshot_commit(writer) */
static int begin_snapshot_commit(lua_State *L) {
  sdm_task **task = new_handle(L);
  sdml_snapshot_writer *w = luaL_checkudata(L, 1, SDML_SNAPSHOT_WRITER);
  if (!w->writer) return sdml_use_after_close(L, "snapshot");
  sdml_topic *t = w->topic;
  sdml_topic_require_open(L, t);
  int rc = sdm_task_commit_snapshot(w->writer, t->topic, sdml_last_now(t->store), task);
  if (rc == 0) w->writer = NULL;
  return push_begun(L, rc, task);
}

/* core.begin_shrink(topic, purges) */
static int begin_shrink(lua_State *L) {
  bool purges = lua_toboolean(L, 2);
  sdm_task **task = new_handle(L);
  sdml_topic *t = sdml_topic_check(L, 1);
  return push_begun(L, sdm_task_shrink(t->topic, purges, sdml_last_now(t->store), task), task);
}

/* core.begin_topic(store, name, config) */
static int begin_topic(lua_State *L) {
  sdm_settings config;
  const char *name = sdml_text(L, 2, 2, "name");
  int64_t now = sdml_now(L, 1, sdml_store_check(L, 1));
  sdml_settings(L, 3, 3, "config", &config);
  sdm_task **task = new_handle(L);
  sdml_store *s = sdml_store_check(L, 1);
  return push_begun(L, sdm_task_define_topic(s->store, name, &config, s->defaults, now, task),
                    task);
}

/* core.begin_note(store, name, text): as core.write_note */
static int begin_note(lua_State *L) {
  const char *name = sdml_text(L, 2, 2, "name"), *text = sdml_text(L, 3, 3, "text");
  sdm_task **task = new_handle(L);
  return push_begun(L, sdm_task_write_note(sdml_store_check(L, 1)->store, name, text, task), task);
}

static int push_opening(lua_State *L, const char *path, const sdm_store_options *options,
                        unsigned mode, int64_t now) {
  sdm_task **task = new_handle(L);
  return push_begun(L, sdm_task_open_store(path, options, mode, now, task), task);
}

/* core.begin_open(path, options) */
static int begin_open(lua_State *L) { return sdml_store_open_by(L, push_opening); }

/* core.next_partition(topic, key, takes_turn) -> where an append would go now, and whether the
** topic repeats tombstones in other partitions | nothing */
static int next_partition(lua_State *L) {
  size_t size;
  const char *key = luaL_optlstring(L, 2, NULL, &size);
  bool takes_turn = lua_toboolean(L, 3);
  sdm_topic *t = sdml_topic_check(L, 1)->topic;
  if (sdm_topic_check(t) < 0) return 0;
  sdm_record r = {.key = (const void *)key, .key_size = key ? (int32_t)size : -1};
  sdml_pushint(L, sdm_topic_choose_partition(t, &r));
  if (!key && !takes_turn) t->round_robin--;
  lua_pushboolean(L, t->entry.earlier.count > 0);
  return 2;
}

/* core.pcall_unflushed(topic, f, ...): as pcall, but appends through this handle ignore
** flush.messages, because the caller flushes them. */
static int pcall_unflushed(lua_State *L) {
  sdml_topic *owner = sdml_topic_check(L, 1);
  luaL_checkany(L, 2);
  sdm_topic *t = owner->topic;
  int64_t limit = t->config.flush_messages;
  uint64_t generation = t->generation;
  t->config.flush_messages = INT64_MAX;
  bool ok = lua_pcall(L, lua_gettop(L) - 2, LUA_MULTRET, 0) == 0;
  if (limit != INT64_MAX && owner->topic && t->generation == generation) {
    t->config.flush_messages = limit;
    t->appender.log = NULL;
  }
  lua_pushboolean(L, ok);
  lua_replace(L, 1);
  return lua_gettop(L);
}

/* core.claim_once() -> true for the first caller among all Lua states of the process */
static int claim_once(lua_State *L) {
  static atomic_bool is_claimed;
  lua_pushboolean(L, !atomic_exchange(&is_claimed, true));
  return 1;
}

void sdml_open_tasks(lua_State *L) {
  static const luaL_Reg methods[] = {{"poll", task_poll}, {"close", task_close}, {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", task_close}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"begin_reserve", begin_reserve},
                                       {"begin_expiry", begin_expiry},
                                       {"begin_kind", begin_kind},
                                       {"begin_partitions", begin_partitions},
                                       {"begin_reopen", begin_reopen},
                                       {"begin_snapshot_commit", begin_snapshot_commit},
                                       {"begin_shrink", begin_shrink},
                                       {"next_partition", next_partition},
                                       {"pcall_unflushed", pcall_unflushed},
                                       {"begin_topic", begin_topic},
                                       {"begin_note", begin_note},
                                       {"begin_open", begin_open},
                                       {"claim_once", claim_once},
                                       {"begin_view_status", begin_view_status},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
  sdml_class(L, TASK, methods, meta);
  lua_pop(L, 1);
}
