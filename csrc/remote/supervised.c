#include "remote/supervised.h"

#include "base/clock.h"
#include "base/mem.h"
#include "os/thread.h"

enum { POLL_MS = 50 };

typedef struct job {
  atomic_int refs;
  sdm_remote *remote;
  char *key;
  sdm_object_request request;
  const sdm_object_request *original; /* valid under the lock, until the job is abandoned */
  sdm_mutex lock;
  sdm_cond finished;
  atomic_bool abandoned;
  bool done;
  int64_t progress_ms;
  int rc;
  sdm_failure failure;
} job;

static void release(job *j) {
  if (atomic_fetch_sub(&j->refs, 1) != 1) return;
  sdm_remote_unref(j->remote);
  sdm_cond_destroy(&j->finished);
  sdm_mutex_destroy(&j->lock);
  sdm_free(j->key);
  sdm_free(j);
}

static int fail_closed(void) { return sdm_fail(SDM_CLOSED, "the store is closing"); }

static int sink(void *context, const void *bytes, size_t size) {
  job *j = context;
  sdm_mutex_lock(&j->lock);
  int rc = j->abandoned ? fail_closed() : j->original->sink(j->original->context, bytes, size);
  j->progress_ms = sdm_monotonic_ms();
  sdm_mutex_unlock(&j->lock);
  return rc;
}

static int source(void *context, void *bytes, size_t size, int64_t position) {
  job *j = context;
  sdm_mutex_lock(&j->lock);
  int rc = j->abandoned ? fail_closed()
                        : j->original->source(j->original->context, bytes, size, position);
  j->progress_ms = sdm_monotonic_ms();
  sdm_mutex_unlock(&j->lock);
  return rc;
}

static void *run(void *argument) {
  job *j = argument;
  int rc = sdm_remote_request(j->remote, &j->request);
  sdm_mutex_lock(&j->lock);
  sdm_failure_note(&j->failure, rc);
  j->rc = rc;
  j->done = true;
  sdm_cond_broadcast(&j->finished);
  sdm_mutex_unlock(&j->lock);
  release(j);
  return NULL;
}

static job *new_job(sdm_remote *remote, const sdm_object_request *r) {
  job *j = sdm_calloc(1, sizeof *j);
  if (!j || sdm_cond_init(&j->finished) != 0) {
    sdm_free(j);
    return NULL;
  }
  sdm_mutex_init(&j->lock);
  j->refs = 1;
  j->remote = sdm_remote_ref(remote);
  j->original = r;
  j->progress_ms = sdm_monotonic_ms();
  j->request = *r;
  j->request.key = j->key = sdm_strdup(r->key);
  j->request.sink = r->sink ? sink : NULL;
  j->request.source = r->source ? source : NULL;
  j->request.context = j;
  j->request.cancel = &j->abandoned;
  if (j->key) return j;
  release(j);
  return NULL;
}

static int check_waiting(const sdm_object_request *r, const sdm_patience *patience) {
  if (r->cancel && atomic_load(r->cancel)) return fail_closed();
  return patience->exhausted ? sdm_fail(SDM_TIMEOUT, "the remote tier does not respond") : 0;
}

static void take_results(const job *j, sdm_object_request *r) {
  sdm_object_request given = *r;
  *r = j->request;
  r->key = given.key;
  r->sink = given.sink;
  r->source = given.source;
  r->context = given.context;
  r->cancel = given.cancel;
}

static int await(job *j, sdm_object_request *r, sdm_patience *patience) {
  int rc = 0;
  sdm_mutex_lock(&j->lock);
  while (!j->done && (rc = check_waiting(r, patience)) == 0) {
    sdm_cond_wait(&j->finished, &j->lock, POLL_MS);
    patience->exhausted = !j->done && sdm_monotonic_ms() - j->progress_ms > patience->ms;
  }
  j->abandoned = true;
  sdm_mutex_unlock(&j->lock);
  if (rc != 0) return rc;
  take_results(j, r);
  return j->rc < 0 ? sdm_failure_tell(&j->failure) : j->rc;
}

int sdm_supervised_request(sdm_remote *remote, sdm_object_request *r, sdm_patience *patience) {
  sdm_thread thread;
  int rc = check_waiting(r, patience);
  job *j = rc == 0 ? new_job(remote, r) : NULL;
  if (!j) return rc != 0 ? rc : sdm_no_memory();
  j->refs++;
  if (sdm_thread_start(&thread, run, j) == 0) {
    rc = await(j, r, patience);
    sdm_thread_join_within(&thread, 0);
  } else {
    j->refs--;
    rc = sdm_remote_request(remote, r); /* Only the timeouts of the backend apply. */
  }
  release(j);
  return rc;
}
