/* Runs Lua on the simulated disk. The program NAME has its history and test oracle in NAME.lua. */
#include <inttypes.h>
#include <lauxlib.h>
#include <lualib.h>
#include <string.h>

#include "command.h"
#include "sim/disk.h"
#include "sim/require.h"
#include "store/open.h"

static const char USAGE[] =
    "queue|views|view_readers|view_failures [--seed N] [--histories N] [--verbose]\n";

enum { MOST_CRASHES = 4096 };

typedef struct crash {
  sim_disk *disk;
  bool lost_power;
} crash;

/* The library holds locks during a call, so Lua checks the crashes after the call has returned. */
static crash crashes[MOST_CRASHES];
static int crash_count;
static sim_disk *chosen;
static uint64_t mark;
static lua_Integer failures, calls_per_failure;
static bool verbose;

static long below(long n) { return lrand48() % n; }

int luaopen_sediment_core(lua_State *L);
int __wrap_sdm_store_open_with_mode(const char *path, const sdm_store_options *options,
                                    unsigned mode, int64_t now, sdm_store **out);
int __wrap_sdm_store_close(sdm_store *s, int64_t now);
ssize_t __wrap_getrandom(void *bytes, size_t size, unsigned flags);

int __wrap_sdm_store_open_with_mode(const char *path, const sdm_store_options *options,
                                    unsigned mode, int64_t now, sdm_store **out) {
  (void)mode;
  return sdm_store_open_on(sim_fs(chosen), path, options, now, out);
}

int __wrap_sdm_store_close(sdm_store *s, int64_t now) { return sdm_store_close_on(s, now); }

/* The seed decides the keys of tasks too, so that a failure can be repeated. */
ssize_t __wrap_getrandom(void *bytes, size_t size, unsigned flags) {
  (void)flags;
  for (size_t i = 0; i < size; i++) ((uint8_t *)bytes)[i] = (uint8_t)below(256);
  return (ssize_t)size;
}

static sim_disk *lose_power(const sim_disk *disk, sim_profile profile) {
  return sim_power_loss(disk, profile, (uint64_t)lrand48());
}

static void add_crashes(const sim_disk *disk) {
  if (!sim_changed(disk, &mark)) return;
  REQUIRE(crash_count + 2 <= MOST_CRASHES);
  crashes[crash_count++] = (crash){sim_death(disk), false};
  crashes[crash_count++] = (crash){lose_power(disk, (sim_profile)below(SIM_HONEST)), true};
}

static int before_call(void *disk, sim_call call, const char *path, size_t *partial) {
  if (call == SIM_READ || call == SIM_LIST || call == SIM_OPEN || call == SIM_MAP) return 0;
  if (verbose) printf("    %s %s\n", sim_call_name(call), path);
  add_crashes(disk);
  if (calls_per_failure == 0 || below((long)calls_per_failure) != 0) return 0;
  if (verbose) printf("    fails\n");
  failures++;
  if (call == SIM_WRITE) *partial = (size_t)below(30);
  return sdm_fail(below(2) ? SDM_DISK_FULL : SDM_IO, "injected");
}

/* ---- the table that the history gets ---- */

static int push_disk(lua_State *L, sim_disk *disk) {
  lua_pushlightuserdata(L, disk);
  return 1;
}

static int new_disk(lua_State *L) { return push_disk(L, sim_new()); }

static int after_kill(lua_State *L) { return push_disk(L, sim_death(lua_touserdata(L, 1))); }

/* after_power_failure(disk, loses_all): with `loses_all`, no unsynced write survives. */
static int after_power_failure(lua_State *L) {
  if (lua_toboolean(L, 2)) return push_disk(L, sim_power_loss_but(lua_touserdata(L, 1), 0));
  return push_disk(L, lose_power(lua_touserdata(L, 1), SIM_PREFIX));
}

static int free_disk(lua_State *L) {
  sim_free(lua_touserdata(L, 1));
  return 0;
}

/* use(disk): sediment.open opens its store there. */
static int use(lua_State *L) {
  chosen = lua_touserdata(L, 1);
  return 0;
}

/* watch(disk, n): collects crashes before each change, and fails one call in n, or none if 0. */
static int watch(lua_State *L) {
  sim_disk *disk = lua_touserdata(L, 1);
  calls_per_failure = lua_tointeger(L, 2);
  mark = 0;
  sim_set_hook(disk, before_call, disk);
  return 0;
}

/* unwatch(disk): returns how many calls have failed since `watch`. */
static int unwatch(lua_State *L) {
  sim_disk *disk = lua_touserdata(L, 1);
  sim_set_hook(disk, NULL, NULL);
  add_crashes(disk);
  lua_pushinteger(L, failures);
  failures = 0;
  return 1;
}

/* next_crash(): returns a collected disk and whether it has lost power, or nothing. */
static int next_crash(lua_State *L) {
  if (crash_count == 0) return 0;
  const crash *c = &crashes[--crash_count];
  lua_pushlightuserdata(L, c->disk);
  lua_pushboolean(L, c->lost_power);
  return 2;
}

static const luaL_Reg SIM[] = {{"new", new_disk},
                               {"after_kill", after_kill},
                               {"after_power_failure", after_power_failure},
                               {"free", free_disk},
                               {"use", use},
                               {"watch", watch},
                               {"unwatch", unwatch},
                               {"next_crash", next_crash},
                               {NULL, NULL}};

/* Returns the number of crashes that were checked. */
static lua_Integer run_history(const char *name, uint64_t seed) {
  lua_State *L = luaL_newstate();
  REQUIRE(L);
  srand48((long)seed);
  luaL_openlibs(L);
  lua_getglobal(L, "package");
  lua_pushliteral(L, "lua/?.lua;lua/?/init.lua;spec/?.lua;spec/support/?.lua;" LUA_PATH_DEFAULT);
  lua_setfield(L, -2, "path");
  lua_getfield(L, -1, "preload");
  lua_pushcfunction(L, luaopen_sediment_core);
  lua_setfield(L, -2, "sediment.core");
  int status = luaL_loadfile(L, lua_pushfstring(L, "spec/sim/%s.lua", name));
  lua_newtable(L);
  luaL_setfuncs(L, SIM, 0);
  lua_pushinteger(L, (lua_Integer)seed);
  lua_pushboolean(L, verbose);
  if (status != LUA_OK || lua_pcall(L, 3, 1, 0) != LUA_OK) {
    printf("%s\n  repeat: %s --seed %" PRIu64 " --verbose\n0 passed, 1 failed\n",
           lua_tostring(L, status == LUA_OK ? -1 : -4), name, seed);
    fflush(stdout);
    _Exit(1);
  }
  lua_Integer checked = lua_tointeger(L, -1);
  lua_close(L);
  return checked;
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1;
  long long checked = 0;
  const command_option options[] = {{"--seed", .number = &seed},
                                    {"--histories", .number = &histories},
                                    {"--verbose", .given = &verbose},
                                    {0}};
  command_line(argc, argv, options, USAGE);
  const char *slash = strrchr(argv[0], '/'), *name = slash ? slash + 1 : argv[0];
  for (uint64_t i = 0; i < histories; i++) checked += run_history(name, seed + i);
  printf("%s: %lld passed, 0 failed\n", name, checked);
  return 0;
}
