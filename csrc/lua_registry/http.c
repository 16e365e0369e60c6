/* sediment.registry.http: one GET over libcurl. Each request has a thread, because resolving a name
** and loading certificates would block the host's event loop. Requests are rare, so none shares a
** connection. */
#include <curl/curl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/library.h"
#include "lua_common/compat.h"
#include "os/host.h"
#include "os/thread.h"

#define CLASS "sediment.registry.request"

enum { POLL_MS = 25, EXIT_WAIT_MS = 3000 };

typedef struct request {
  atomic_int owners; /* the userdata and the thread */
  atomic_bool is_abandoned;
  uint32_t is_done; /* a futex; the fields below belong to the thread until it is set */
  CURL *curl;
  CURLcode result;
  long status;
  char *body;
  size_t size, size_max;
  bool is_too_large;
} request;

static atomic_int in_flight;
static atomic_bool exiting;

/* See csrc/s3/connection.c. It is absent if libcurl uses another TLS library. */
extern void OPENSSL_thread_stop(void) __attribute__((weak, visibility("default")));

static void release(request *r) {
  if (atomic_fetch_sub(&r->owners, 1) > 1) return;
  curl_easy_cleanup(r->curl);
  free(r->body);
  free(r);
}

static size_t receive(char *bytes, size_t one, size_t count, void *context) {
  request *r = context;
  (void)one;
  r->is_too_large = count > r->size_max - r->size;
  char *grown = r->is_too_large ? NULL : realloc(r->body, r->size + count + 1);
  if (!grown) return 0;
  memcpy(grown + r->size, bytes, count);
  r->body = grown;
  r->size += count;
  return count;
}

static CURLcode transfer(request *r, CURLM *multi) {
  int running = 0;
  CURLMcode code = curl_multi_add_handle(multi, r->curl);
  while (code == CURLM_OK && !r->is_abandoned && !exiting) {
    if (curl_multi_perform(multi, &running) != CURLM_OK || !running) break;
    code = curl_multi_poll(multi, NULL, 0, POLL_MS, NULL);
  }
  const CURLMsg *done = curl_multi_info_read(multi, &running);
  CURLcode result = done ? done->data.result : CURLE_ABORTED_BY_CALLBACK;
  curl_easy_getinfo(r->curl, CURLINFO_RESPONSE_CODE, &r->status);
  curl_multi_remove_handle(multi, r->curl);
  return result;
}

static void *run(void *context) {
  request *r = context;
  CURLM *multi = curl_multi_init();
  r->result = multi ? transfer(r, multi) : CURLE_OUT_OF_MEMORY;
  curl_easy_cleanup(r->curl);
  r->curl = NULL;
  if (multi) curl_multi_cleanup(multi);
  if (OPENSSL_thread_stop) OPENSSL_thread_stop();
  __atomic_store_n(&r->is_done, 1, __ATOMIC_RELEASE);
  sdm_futex_wake_all(&r->is_done);
  release(r);
  in_flight--;
  return NULL;
}

/* The TLS library frees its state at exit. This handler is registered later, so it runs first. */
static void stop_requests(void) {
  exiting = true;
  for (int i = 0; in_flight > 0 && i < EXIT_WAIT_MS; i++) sdm_sleep(0.001);
}

static void forget_requests(void) { in_flight = 0; }

static void start_library(void) {
  curl_global_init(CURL_GLOBAL_DEFAULT);
  sdm_after_fork(forget_requests);
  atexit(stop_requests);
}

#define SET(option, value) (curl_easy_setopt(curl, CURLOPT_##option, value) == CURLE_OK)

/* Redirects are not followed, so the credentials reach only the configured host. */
static bool configure(lua_State *L, request *r) {
  CURL *curl = r->curl;
  const char *user = lua_tostring(L, 4), *ca = lua_tostring(L, 6);
  return SET(URL, lua_tostring(L, 1)) && SET(TIMEOUT_MS, (long)lua_tonumber(L, 2)) &&
         SET(NOSIGNAL, 1L) && SET(USERAGENT, "sediment") && SET(WRITEFUNCTION, receive) &&
         SET(WRITEDATA, r) && (!ca || (SET(CAINFO, ca) && SET(CAPATH, NULL))) &&
         (!user || (SET(USERNAME, user) && SET(PASSWORD, lua_tostring(L, 5))));
}

/* http.get(url, timeout_ms, size_max [, user, password, ca]) -> request | nil, message */
static int get(lua_State *L) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  luaL_checkstring(L, 1);
  luaL_argcheck(L, luaL_checkinteger(L, 2) > 0, 2, "must be positive");
  size_t size_max = (size_t)luaL_checkinteger(L, 3);
  lua_settop(L, 6);
  request **box = lua_newuserdata(L, sizeof(request *));
  *box = NULL;
  luaL_getmetatable(L, CLASS);
  lua_setmetatable(L, -2);
  pthread_once(&once, start_library);
  request *r = *box = calloc(1, sizeof *r);
  if (r) *r = (request){.owners = 1, .size_max = size_max, .curl = curl_easy_init()};
  if (r && r->curl && configure(L, r)) {
    sdm_thread thread;
    r->owners++;
    in_flight++;
    if (sdm_thread_start(&thread, run, r) == 0) {
      sdm_thread_join_within(&thread, 0);
      return 1;
    }
    r->owners--;
    in_flight--;
  }
  lua_pushnil(L);
  lua_pushliteral(L, "cannot start a request");
  return 2;
}

/* request:result(wait_ms) -> nothing yet | status, body | false, message, whether it is too large.
** libcurl's detailed messages are not used, because they can quote a proxy's credentials. */
static int result(lua_State *L) {
  request *r = *(request **)luaL_checkudata(L, 1, CLASS);
  lua_Integer wait_ms = luaL_checkinteger(L, 2);
  luaL_argcheck(L, r != NULL, 1, "it is closed");
  if (wait_ms > 0) sdm_futex_wait(&r->is_done, 0, wait_ms);
  if (!__atomic_load_n(&r->is_done, __ATOMIC_ACQUIRE)) return 0;
  if (r->result != CURLE_OK) {
    lua_pushboolean(L, 0);
    lua_pushstring(L, curl_easy_strerror(r->result));
    lua_pushboolean(L, r->is_too_large);
    return 3;
  }
  sdml_pushint(L, r->status);
  lua_pushlstring(L, r->body ? r->body : "", r->size);
  return 2;
}

static int abandon(lua_State *L) {
  request **box = luaL_checkudata(L, 1, CLASS), *r = *box;
  *box = NULL;
  if (!r) return 0;
  r->is_abandoned = true;
  release(r);
  return 0;
}

__attribute__((visibility("default"))) int luaopen_sediment_registry_http(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"result", result}, {"close", abandon}, {"__gc", abandon}, {NULL, NULL}};
  luaL_checkversion(L);
  sdm_library_pin(&in_flight); /* A thread can outlive the Lua state. */
  luaL_newmetatable(L, CLASS);
  luaL_setfuncs(L, methods, 0);
  lua_pushvalue(L, -1);
  lua_setfield(L, -2, "__index");
  lua_newtable(L);
  lua_pushcfunction(L, get);
  lua_setfield(L, -2, "get");
  return 1;
}
