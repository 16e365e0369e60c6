/* A Lua module that makes the interpreter behave like a host with its own rules. */
#include <dlfcn.h>
#include <errno.h>
#include <lauxlib.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <lualib.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct {
  lua_Alloc allocate;
  long room;
} heap;

static void *allocate(void *context, void *block, size_t old_size, size_t size) {
  long growth = (long)size - (block ? (long)old_size : 0);
  if (growth > heap.room) return NULL;
  heap.room -= growth;
  return heap.allocate(context, block, old_size, size);
}

static int limit_memory(lua_State *L) {
  void *context;
  heap.room = (long)luaL_checkinteger(L, 1);
  heap.allocate = lua_getallocf(L, &context);
  lua_setallocf(L, allocate, context);
  return 0;
}

static int has_own_allocator(lua_State *L) {
  lua_pushboolean(L, lua_getallocf(L, NULL) == allocate);
  return 1;
}

static struct sigaction chained;

static void report(int number, siginfo_t *info, void *context) {
  sigset_t mask;
  stack_t stack;
  sigprocmask(SIG_BLOCK, NULL, &mask);
  sigaltstack(NULL, &stack);
  dprintf(1, "handler: fault=%d bus=%d usr1=%d term=%d alternate=%d\n", info->si_code > 0,
          sigismember(&mask, number), sigismember(&mask, SIGUSR1), sigismember(&mask, SIGTERM),
          stack.ss_flags == SS_ONSTACK);
  if (chained.sa_sigaction) chained.sa_sigaction(number, info, context);
}

/* handle_sigbus("word word ...") */
static int handle_sigbus(lua_State *L) {
  static char stack[1 << 17];
  const char *words = luaL_checkstring(L, 1);
  struct sigaction action = {.sa_sigaction = report, .sa_flags = SA_SIGINFO};
  sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
  if (strstr(words, "once")) action.sa_flags |= (int)SA_RESETHAND;
  if (strstr(words, "nodefer")) action.sa_flags |= SA_NODEFER;
  if (strstr(words, "onstack")) action.sa_flags |= SA_ONSTACK;
  if (strstr(words, "mask")) sigaddset(&action.sa_mask, SIGUSR1);
  if (strstr(words, "ignore")) action.sa_handler = SIG_IGN;
  if (strstr(words, "default")) action.sa_handler = SIG_DFL;
  sigaction(SIGBUS, &action, strstr(words, "chain") ? &chained : NULL);
  return 0;
}

static int has_own_handler(lua_State *L) {
  struct sigaction action;
  lua_pushboolean(L, sigaction(SIGBUS, NULL, &action) == 0 && action.sa_sigaction == report);
  return 1;
}

static int fault(lua_State *L) {
  volatile char *page = mmap(NULL, 4096, PROT_READ, MAP_SHARED, memfd_create("empty", 0), 0);
  lua_pushinteger(L, *page);
  return 1;
}

static int send_sigbus(lua_State *L) {
  lua_pushinteger(L, kill(getpid(), SIGBUS));
  return 1;
}

static int await_blocked_sigbus(lua_State *L) {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGBUS);
  sigprocmask(SIG_BLOCK, &set, NULL);
  kill(getpid(), SIGBUS);
  usleep(50000); /* Lets another thread take it. */
  lua_pushboolean(L, sigtimedwait(&set, NULL, &(struct timespec){.tv_sec = 30}) == SIGBUS);
  return 1;
}

/* Unlike RLIMIT_NPROC, this also binds root. */
static int forbid_threads(lua_State *L) {
  struct sock_filter filter[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone3, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EAGAIN),
  };
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  long rc = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program);
  lua_pushboolean(L, rc == 0);
  return 1;
}

/* Closing the state unloads the C modules that it has loaded. */
static int in_other_state(lua_State *L) {
  lua_State *other = luaL_newstate();
  luaL_openlibs(other);
  if (luaL_dostring(other, luaL_checkstring(L, 1)))
    return luaL_error(L, "%s", lua_tostring(other, -1));
  lua_close(other);
  return 0;
}

/* Calls a function of a shared object, and unloads the object. */
static int call_plugin(lua_State *L) {
  void *plugin = dlopen(luaL_checkstring(L, 1), RTLD_NOW);
  if (!plugin) return luaL_error(L, "%s", dlerror());
  int (*function)(void) = (int (*)(void))dlsym(plugin, luaL_checkstring(L, 2));
  lua_pushinteger(L, function());
  dlclose(plugin);
  return 1;
}

int luaopen_probe(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"limit_memory", limit_memory},
      {"has_own_allocator", has_own_allocator},
      {"handle_sigbus", handle_sigbus},
      {"has_own_handler", has_own_handler},
      {"fault", fault},
      {"send_sigbus", send_sigbus},
      {"await_blocked_sigbus", await_blocked_sigbus},
      {"forbid_threads", forbid_threads},
      {"in_other_state", in_other_state},
      {"call_plugin", call_plugin},
      {NULL, NULL},
  };
  lua_newtable(L);
  luaL_setfuncs(L, functions, 0);
  return 1;
}
