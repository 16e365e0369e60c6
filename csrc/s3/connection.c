#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/clock.h"
#include "os/host.h"
#include "os/thread.h"
#include "s3/s3.h"

#if LIBCURL_VERSION_NUM < 0x075800
#error "The S3 module needs libcurl 7.88 or later"
#endif

enum { POOL = 8, POLL_MS = 25, EXIT_WAIT_MS = 3000 };

/* Idle handles keep their connections. */
static s3_connection *_Atomic pool[POOL];
static atomic_int in_flight;

/* A forked child has neither its parent's connections nor its threads. */
static void forget_requests(void) {
  for (int i = 0; i < POOL; i++) pool[i] = NULL;
  in_flight = 0;
}

static void destroy(s3_connection *c) {
  if (!c) return;
  curl_easy_cleanup(c->curl);
  if (c->multi) curl_multi_cleanup(c->multi);
  free(c);
}

static s3_connection *take_connection(void) {
  s3_connection *c = NULL;
  for (int i = 0; !c && i < POOL; i++) c = atomic_exchange(&pool[i], NULL);
  if (c || !(c = calloc(1, sizeof *c))) return c;
  if ((c->curl = curl_easy_init()) != NULL && (c->multi = curl_multi_init()) != NULL) return c;
  destroy(c);
  return NULL;
}

/* At exit the TLS and crypto libraries free their state, which would crash a thread that is still
** in a request. This handler is registered after theirs, so it runs first. */
static atomic_bool exiting;
static _Thread_local bool is_exiting_thread;

static void stop_requests(void) {
  exiting = is_exiting_thread = true;
  for (int i = 0; in_flight > 0 && i < EXIT_WAIT_MS; i++) sdm_sleep(0.001);
}

static int check_exit(void) {
  return exiting && !is_exiting_thread ? sdm_fail(SDM_CLOSED, "the process is exiting") : 0;
}

int s3_connection_begin(s3_connection **out) {
  static atomic_flag registered = ATOMIC_FLAG_INIT;
  in_flight++;
  int rc = check_exit();
  if (rc == 0 && !(*out = take_connection())) rc = sdm_fail(SDM_NO_MEMORY, "cannot start libcurl");
  if (rc == 0 && !atomic_flag_test_and_set(&registered)) {
    OPENSSL_init_crypto(OPENSSL_INIT_ADD_ALL_DIGESTS, NULL);
    sdm_after_fork(forget_requests);
    atexit(stop_requests);
  }
  return rc;
}

/* OpenSSL would otherwise free this thread's state when the thread ends. That can coincide with
** its exit handler, which frees the same state without a lock. */
void s3_connection_end(s3_connection *c) {
  bool used = c;
  for (int i = 0; c && i < POOL; i++) c = atomic_exchange(&pool[i], c);
  destroy(c);
  if (used) OPENSSL_thread_stop();
  in_flight--;
}

int s3_check_cancel(const sdm_object_request *r) {
  if (r->cancel && atomic_load(r->cancel)) return sdm_fail(SDM_CLOSED, "the store is closing");
  return check_exit();
}

int s3_pause(const sdm_object_request *r, int64_t ms) {
  int64_t end_ms = sdm_monotonic_ms() + ms;
  int rc = 0;
  while ((rc = s3_check_cancel(r)) == 0 && ms > 0) {
    sdm_sleep((double)(ms < POLL_MS ? ms : POLL_MS) / 1000);
    ms = end_ms + 1 - sdm_monotonic_ms();
  }
  return rc;
}

static int64_t bytes_moved(const s3_connection *c) {
  curl_off_t received = 0, sent = 0;
  curl_easy_getinfo(c->curl, CURLINFO_SIZE_DOWNLOAD_T, &received);
  curl_easy_getinfo(c->curl, CURLINFO_SIZE_UPLOAD_T, &sent);
  return received + sent;
}

/* curl_easy_perform would notice a cancellation only once a second. */
int s3_connection_run(s3_connection *c, const sdm_object_request *r, int64_t timeout_ms,
                      CURLcode *result) {
  int64_t moved = 0, moved_ms = sdm_monotonic_ms();
  int rc = 0, running = 0;
  CURLMcode code = curl_multi_add_handle(c->multi, c->curl);
  while (code == CURLM_OK && (rc = s3_check_cancel(r)) == 0) {
    if ((code = curl_multi_perform(c->multi, &running)) != CURLM_OK || !running) break;
    if (bytes_moved(c) != moved) moved = bytes_moved(c), moved_ms = sdm_monotonic_ms();
    if (sdm_monotonic_ms() - moved_ms > timeout_ms) {
      rc = sdm_fail(SDM_TIMEOUT, "no progress within remote.storage.timeout.ms");
      break;
    }
    code = curl_multi_poll(c->multi, NULL, 0, POLL_MS, NULL);
  }
  const CURLMsg *done = curl_multi_info_read(c->multi, &running);
  *result = done ? done->data.result : CURLE_FAILED_INIT;
  curl_multi_remove_handle(c->multi, c->curl);
  return code == CURLM_OK ? rc : sdm_fail(SDM_IO, "libcurl: %s", curl_multi_strerror(code));
}
