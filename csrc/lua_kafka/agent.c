/* Agents: threads with a Lua state of their own, which do for a program that must not wait, as a worker of nginx, what waits for a cluster. The program asks,
** goes on, and looks now and then whether the answer is there. What an agent does is Lua, lua/sediment/api/agent.lua.
**
** Invariants: the two states share nothing but jobs. A job belongs to its ticket, which is the program's, and to the agent until it is done; its bytes
** are the agent's until then, and the ticket's afterwards. An agent does one job at a time, in the order in which they were asked. One with a deadline is a
** question: it is not begun any more when that has passed, nor when its ticket is gone. What has none is done in any case.
*/
#include <lualib.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "base/mem.h"
#include "lua_common/events.h"
#include "lua_kafka/sdkl.h"
#include "os/event.h"
#include "os/host.h"
#include "os/thread.h"

typedef enum ending { RESULTS, RAISED, EXPIRED } ending;       /* what the bytes are: results, what was raised, nothing: it was not begun in time */

typedef struct job {
  struct job *next;                       /* in the agent's queue */
  int holders;
  bool begun, done;
  ending ending;
  int64_t until;                          /* by the monotonic clock; NO_DEADLINE */
  sdm_buf bytes;                          /* of the question, then of the answer */
} job;

typedef struct agent {
  sdm_mutex lock;                         /* for all below, and the jobs' holders and done */
  sdm_cond changed;
  int holders;                            /* the program's handle, the thread, and tickets */
  bool over;                              /* the thread is at its end */
  job *first, **last;                     /* not begun */
  int load;                               /* jobs that are not done */
  atomic_bool stops;
  int64_t until;                          /* of the job that is done now; the thread's alone */
  char *path, *cpath;                     /* package.path and package.cpath */
  sdm_event *event;                       /* a reference, notified when a job is done; may be NULL */
} agent;

typedef struct sdkl_agent {
  sdml_object object;
  agent *agent;                           /* NULL once it was stopped */
  uint32_t forks;
} sdkl_agent;

typedef struct sdkl_ticket {
  sdml_object object;
  agent *agent;                           /* NULL, as the job, once the answer was taken */
  job *job;
  uint32_t forks;
} sdkl_ticket;

const char SDKL_AGENT[] = "sediment.kafka.agent", SDKL_TICKET[] = "sediment.kafka.ticket";

static __thread agent *here;              /* whose thread this is */

#define NO_DEADLINE INT64_MAX

int64_t sdkl_agent_until(void) { return here ? here->until : NO_DEADLINE; }

bool sdkl_agent_stops(void) { return here && atomic_load_explicit(&here->stops, memory_order_relaxed); }

/* ---- lives ---- */

/* With the lock. */
static void let_go_of_job(job *j) {
  if (--j->holders > 0) return;
  sdm_buf_free(&j->bytes);
  sdm_free(j);
}

static void free_agent(agent *a) {
  sdm_cond_destroy(&a->changed);
  sdm_mutex_destroy(&a->lock);
  if (a->event) sdm_event_calls_of(a->event)->unref(a->event);
  sdm_free(a->path);
  sdm_free(a->cpath);
  sdm_free(a);
}

static void let_go_of_agent(agent *a) {
  sdm_mutex_lock(&a->lock);
  bool last = --a->holders == 0;
  sdm_mutex_unlock(&a->lock);
  if (last) free_agent(a);
}

static agent *new_agent(const char *path, const char *cpath) {
  agent *a = sdm_calloc(1, sizeof *a);
  if (!a || sdm_cond_init(&a->changed) < 0) {
    sdm_free(a);
    return NULL;
  }
  sdm_mutex_init(&a->lock);
  a->last = &a->first;
  a->holders = 2;
  a->path = sdm_strdup(path);
  a->cpath = sdm_strdup(cpath);
  if (a->path && a->cpath) return a;
  free_agent(a);
  return NULL;
}

/* ---- the thread ---- */

/* With the lock, as all of these. */
static void end_job(agent *a, job *j, ending how) {
  j->ending = how;
  j->done = true;
  a->load--;
  if (a->event) sdm_event_calls_of(a->event)->notify(a->event);
}

/* One that is not begun yet, and shall not be. */
static void expire(agent *a, job *j) {
  sdm_buf_free(&j->bytes);
  end_job(a, j, EXPIRED);
}

static bool is_question(const job *j) { return j->until != NO_DEADLINE; }

/* Whether it is to be begun: in time, and for somebody. */
static bool is_wanted(agent *a, job *j) {
  if (j->done) return false;
  bool too_late = is_question(j) && (j->holders == 1 || sdm_monotonic_ms() >= j->until);
  if (too_late) expire(a, j);
  return !too_late;
}

static job *take_first(agent *a) {
  job *j = a->first;
  a->first = j->next;
  if (!a->first) a->last = &a->first;
  return j;
}

static job *take_wanted(agent *a) {
  while (a->first) {
    job *j = take_first(a);
    if (is_wanted(a, j)) return j;
    let_go_of_job(j);
    sdm_cond_broadcast(&a->changed);
  }
  return NULL;
}

static job *next_job(agent *a) {
  enum { LOOK_MS = 3600000 };
  job *j = NULL;
  sdm_mutex_lock(&a->lock);
  while (!a->stops && !(j = take_wanted(a))) sdm_cond_wait(&a->changed, &a->lock, LOOK_MS);
  if (j) j->begun = true;
  sdm_mutex_unlock(&a->lock);
  if (j) a->until = j->until;
  return j;
}

static void finish(agent *a, job *j, bool raised) {
  sdm_mutex_lock(&a->lock);
  end_job(a, j, raised ? RAISED : RESULTS);
  let_go_of_job(j);
  sdm_cond_broadcast(&a->changed);
  sdm_mutex_unlock(&a->lock);
}

static void set_package(lua_State *L, const char *name, const char *value) {
  lua_getglobal(L, "package");
  sdml_set_text(L, name, value);
  lua_pop(L, 1);
}

/* Leaves what does the jobs at 1. */
static int load(lua_State *L) {
  const agent *a = lua_touserdata(L, 1);
  luaL_openlibs(L);
  set_package(L, "path", a->path);
  set_package(L, "cpath", a->cpath);
  lua_getglobal(L, "require");
  lua_pushliteral(L, "sediment.kafka.agent");
  lua_call(L, 1, 1);
  return 1;
}

/* (what does the jobs, job) */
static int perform(lua_State *L) {
  job *j = lua_touserdata(L, 2);
  lua_settop(L, 1);
  int count = sdkl_unpack(L, &j->bytes);
  sdm_buf_free(&j->bytes);
  lua_call(L, count, LUA_MULTRET);
  int rc = sdkl_pack(L, 1, lua_gettop(L), &j->bytes);
  return rc < 0 ? luaL_error(L, "%s", sdm_errmsg()) : 0;
}

/* What was raised, on top, becomes the answer. A lack of memory leaves it empty, which is told then. */
static void answer_raised(lua_State *L, job *j) {
  sdm_buf_free(&j->bytes);
  if (lua_type(L, -1) != LUA_TSTRING) lua_pushliteral(L, "an error that is not a string");
  if (sdkl_pack(L, lua_gettop(L), lua_gettop(L), &j->bytes) < 0) sdm_buf_free(&j->bytes);
}

static void do_job(lua_State *L, agent *a, job *j) {
  lua_settop(L, 1);                       /* what does the jobs, or why it could not be loaded */
  bool loaded = lua_isfunction(L, 1);
  if (loaded) {
    lua_pushcfunction(L, perform);
    lua_pushvalue(L, 1);
    lua_pushlightuserdata(L, j);
    loaded = lua_pcall(L, 2, 0, 0) == 0;
  }
  if (!loaded) answer_raised(L, j);
  finish(a, j, !loaded);
}

static void do_jobs(agent *a) {
  lua_State *L = luaL_newstate();
  if (L) {
    lua_pushcfunction(L, load);
    lua_pushlightuserdata(L, a);
    lua_pcall(L, 1, 1, 0);
  }
  for (job *j; (j = next_job(a));) {
    if (L) do_job(L, a, j);
    else finish(a, j, true);
  }
  if (L) lua_close(L);
}

static void *run(void *argument) {
  agent *a = here = argument;
  do_jobs(a);
  sdm_mutex_lock(&a->lock);
  a->over = true;
  while (a->first) {
    job *j = take_first(a);
    sdm_buf_free(&j->bytes);
    if (!j->done) end_job(a, j, RAISED);
    let_go_of_job(j);
  }
  sdm_cond_broadcast(&a->changed);
  sdm_mutex_unlock(&a->lock);
  let_go_of_agent(a);
  return NULL;
}

/* ---- the program's side ---- */

/* One that does something for long, as wait for a broker, is not waited for: its thread ends later. */
static void stop(sdkl_agent *o, int64_t patience_ms) {
  agent *a = o->agent;
  o->agent = NULL;
  if (!a || o->forks != sdm_fork_count()) return;
  int64_t until = sdm_monotonic_ms() + patience_ms;
  sdm_mutex_lock(&a->lock);
  a->stops = true;
  sdm_cond_broadcast(&a->changed);
  for (int64_t left = patience_ms; !a->over && left > 0; left = until - sdm_monotonic_ms()) sdm_cond_wait(&a->changed, &a->lock, left);
  sdm_mutex_unlock(&a->lock);
  let_go_of_agent(a);
}

/* A process that ends had better have no thread that works. */
static int agent_gc(lua_State *L) {
  enum { PATIENCE_MS = 200 };
  stop(sdml_self(L, SDKL_AGENT), PATIENCE_MS);
  return 0;
}

static int start(agent *a) {
  sdm_thread t;
  int rc = sdm_thread_start(&t, run, a);
  if (rc < 0) return rc;
  pthread_detach(t.t);
  return 0;
}

/* core.agent(package.path, package.cpath [, events]) -> agent | nil, message, code */
int sdkl_agent_start(lua_State *L) {
  const char *path = luaL_checkstring(L, 1), *cpath = luaL_checkstring(L, 2);
  lua_settop(L, 3);
  sdkl_agent *o = sdml_new(L, sizeof *o, SDKL_AGENT, 0);
  sdm_event *event = lua_isnil(L, 3) ? NULL : sdml_events_check(L, 3);
  o->forks = sdm_fork_count();
  agent *a = new_agent(path, cpath);
  if (a && event) a->event = sdm_event_calls_of(event)->ref(event);
  int rc = a ? start(a) : sdm_no_memory();
  if (rc == 0) {
    o->agent = a;
    return 1;
  }
  if (a) free_agent(a);
  return sdml_fail(L, rc);
}

/* Argument 1, which is not stopped. */
static sdkl_agent *self(lua_State *L) {
  sdkl_agent *o = sdml_self(L, SDKL_AGENT);
  if (!o->agent) sdml_use_after_close(L, "store");
  return o;
}

/* Argument 2: how long the question is worth an answer; nil: it is none. */
static int64_t deadline(lua_State *L) {
  if (lua_isnil(L, 2)) return NO_DEADLINE;
  int64_t ms = sdml_int(L, 2, 2, "ms"), now = sdm_monotonic_ms();
  return ms < NO_DEADLINE - 1 - now ? now + ms : NO_DEADLINE - 1;
}

/* The ticket is empty. */
static int enqueue(lua_State *L, agent *a, sdkl_ticket *t, int64_t until) {
  job *j = sdm_calloc(1, sizeof *j);
  if (!j) return sdm_no_memory();
  int rc = sdkl_pack(L, 3, lua_gettop(L) - 1, &j->bytes);
  if (rc < 0) {
    sdm_buf_free(&j->bytes);
    sdm_free(j);
    return rc;
  }
  j->holders = 2;
  j->until = until;
  t->job = j;
  t->agent = a;
  sdm_mutex_lock(&a->lock);
  a->holders++;
  a->load++;
  *a->last = j;
  a->last = &j->next;
  sdm_cond_broadcast(&a->changed);
  sdm_mutex_unlock(&a->lock);
  return 0;
}

/* core.ask(agent, ms, ...) -> ticket | nil, message, code. A question that has not begun within ms is answered by core.answer as a timeout, and what is asked
** while its work goes on ends by then; it is not begun if nobody has its ticket any more. ms nil: it is done in any case. Raises what cannot be handed over. */
int sdkl_ask(lua_State *L) {
  sdkl_agent *o = self(L);
  if (o->forks != sdm_fork_count()) return sdml_fail(L, sdm_fail(SDM_FORKED, "the store was opened before fork; reopen it in the child process"));
  int64_t until = deadline(L);
  sdkl_ticket *t = sdml_new(L, sizeof *t, SDKL_TICKET, 1);
  t->forks = o->forks;
  int rc = enqueue(L, self(L)->agent, t, until);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

static void drop_ticket(sdkl_ticket *t) {
  agent *a = t->agent;
  job *j = t->job;
  t->job = NULL;
  t->agent = NULL;
  if (!j || t->forks != sdm_fork_count()) return;
  sdm_mutex_lock(&a->lock);
  let_go_of_job(j);
  sdm_mutex_unlock(&a->lock);
  let_go_of_agent(a);
}

static int ticket_gc(lua_State *L) {
  drop_ticket(sdml_self(L, SDKL_TICKET));
  return 0;
}

/* With the lock. The agent may be busy for long: who waits for what has not begun looks himself whether its time is over. */
static bool ends_by_itself(agent *a, job *j) {
  if (!j->done && !j->begun && is_question(j) && sdm_monotonic_ms() >= j->until) expire(a, j);
  return j->done;
}

static bool is_done(sdkl_ticket *t, int64_t ms) {
  agent *a = t->agent;
  int64_t now = sdm_monotonic_ms(), until = now + ms;
  bool done;
  sdm_mutex_lock(&a->lock);
  while (!(done = ends_by_itself(a, t->job)) && now < until) {
    int64_t first = t->job->begun || t->job->until > until ? until : t->job->until;
    sdm_cond_wait(&a->changed, &a->lock, first - now);
    now = sdm_monotonic_ms();
  }
  sdm_mutex_unlock(&a->lock);
  return done;
}

static sdkl_ticket *ticket_self(lua_State *L) {
  sdkl_ticket *t = luaL_checkudata(L, 1, SDKL_TICKET);
  if (!t->job || t->forks != sdm_fork_count()) luaL_error(L, "a response can be taken only once, by the process that sent the request");
  return t;
}

/* core.answered(ticket [, ms]) -> whether there is an answer, or was one, after so long at most, and 200 ms */
int sdkl_answered(lua_State *L) {
  enum { MOST_MS = 200 };
  sdkl_ticket *t = luaL_checkudata(L, 1, SDKL_TICKET);
  int64_t ms = lua_isnoneornil(L, 2) ? 0 : sdml_int(L, 2, 2, "ms");
  lua_pushboolean(L, !t->job || is_done(ticket_self(L), ms < MOST_MS ? ms : MOST_MS));
  return 1;
}

/* What a question is answered that was not begun in time. */
static int push_expired(lua_State *L, sdkl_ticket *t) {
  drop_ticket(t);
  lua_pushboolean(L, 1);
  return 1 + sdml_fail(L, sdm_fail(SDM_TIMEOUT, "timed out waiting for earlier requests to the cluster; this request was not sent"));
}

/* core.answer(ticket) -> true, results | false, what was raised. There must be one. */
int sdkl_answer(lua_State *L) {
  sdkl_ticket *t = ticket_self(L);
  lua_settop(L, 1);
  if (!is_done(t, 0)) return luaL_error(L, "there is no response yet");
  if (t->job->ending == EXPIRED) return push_expired(L, t);
  bool raised = t->job->ending == RAISED;
  lua_pushboolean(L, !raised);
  int count = sdkl_unpack(L, &t->job->bytes);
  drop_ticket(t);
  if (raised && count == 0) lua_pushliteral(L, "use after close: the store is closed, or its worker thread ran out of memory");
  return lua_gettop(L) - 1;
}

/* core.load(agent) -> how many questions are not answered */
int sdkl_agent_load(lua_State *L) {
  agent *a = self(L)->agent;
  sdm_mutex_lock(&a->lock);
  lua_pushinteger(L, a->load);
  sdm_mutex_unlock(&a->lock);
  return 1;
}

/* core.stop(agent, ms): it is used no more. Waits so long at most until it has ended. */
int sdkl_agent_stop(lua_State *L) {
  stop(sdml_self(L, SDKL_AGENT), sdml_int(L, 2, 2, "ms"));
  return 0;
}

void sdkl_open_agent(lua_State *L) {
  static const luaL_Reg methods[] = { { NULL, NULL } }, meta[] = { { "__gc", agent_gc }, { NULL, NULL } }, of_ticket[] = { { "__gc", ticket_gc }, { NULL, NULL } };
  sdml_class(L, SDKL_AGENT, methods, meta);
  sdml_class(L, SDKL_TICKET, methods, of_ticket);
  lua_pop(L, 1);
}
