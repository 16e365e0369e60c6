/* core.events: a descriptor that becomes readable when partitions change (store/watch.h). */
#include "lua_common/events.h"

#include "lua/local.h"
#include "store/watch.h"

static const char EVENTS[] = SDML_EVENTS_NAME;

/* core.events() -> events | nil, message, code */
static int events_new(lua_State *L) {
  sdml_events *e = sdml_new(L, sizeof *e, EVENTS, 0);
  int rc = sdm_event_new(&e->event);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

/* NULL once it is closed. Finalizers run in any order, so most methods tolerate that. */
static sdm_event *event_of(lua_State *L) { return ((sdml_events *)sdml_self(L, EVENTS))->event; }

static int events_fd(lua_State *L) {
  lua_pushinteger(L, sdm_event_fd(sdml_events_check(L, 1)));
  return 1;
}

static int events_notify(lua_State *L) {
  sdm_event *e = event_of(L);
  if (e) sdm_event_notify(e);
  return 0;
}

static int events_drain(lua_State *L) {
  sdm_event *e = event_of(L);
  if (e) sdm_event_drain(e);
  return 0;
}

static bool arm_topic(lua_State *L, const sdml_topic *t, sdm_event *e) {
  bool all = lua_isnoneornil(L, 3);
  int64_t partition = all ? SDM_ANY_PARTITION : sdml_int(L, 3, 3, "partition");
  if (t->store->closed || !t->topic || (!all && (partition < 0 || partition > INT32_MAX))) {
    return false;
  }
  return sdm_watch_topic(t->topic, (int32_t)partition, sdml_last_now(t->store), e) == 0;
}

/* events:arm(topic [, partition]), events:arm(store) -> false if the caller has to poll */
static int events_arm(lua_State *L) {
  sdm_event *e = event_of(L);
  const sdml_store *s = sdml_object_at(L, 2, SDML_STORE);
  const sdml_topic *t = sdml_object_at(L, 2, SDML_TOPIC);
  if (!s && !t) return luaL_argerror(L, 2, "a local store or topic expected");
  bool armed = e && (s ? !s->closed && sdm_watch_flushes(s->store, e) == 0 : arm_topic(L, t, e));
  lua_pushboolean(L, armed);
  return 1;
}

/* events:address() -> the path of a Unix socket | nil, message, code */
static int events_address(lua_State *L) {
  const char *path;
  int rc = sdm_event_listen(sdml_events_check(L, 1), &path);
  if (rc < 0) return sdml_fail(L, rc);
  /* Pushing a string can run a finalizer that closes the event. */
  char copy[128];
  snprintf(copy, sizeof copy, "%s", path);
  lua_pushstring(L, copy);
  return 1;
}

static int events_close(lua_State *L) {
  sdml_events *e = sdml_self(L, EVENTS);
  if (e->event) sdm_event_close(e->event);
  e->event = NULL;
  return 0;
}

void sdml_add_events(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"fd", events_fd},   {"notify", events_notify},   {"drain", events_drain},
      {"arm", events_arm}, {"address", events_address}, {"close", events_close},
      {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", events_close}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"events", events_new}, {NULL, NULL}};
  sdml_class(L, EVENTS, methods, meta);
  lua_pop(L, 1);
  sdml_functions(L, functions);
}
