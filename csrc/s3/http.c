/* A segment is below S3's limit of 5 GB for one PUT, so there are no multipart uploads to abort. */
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "os/host.h"
#include "os/thread.h"
#include "s3/s3.h"

#if LIBCURL_VERSION_NUM < 0x075800
#error "Signing S3 uploads needs libcurl 7.88 or later"
#endif

#define CRC_HEADER "x-amz-checksum-crc32c"
static const char BASE64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

enum { ATTEMPTS = 5, BACKOFF_MS = 100, BODY_MAX = 8 << 20, POOL = 8, EXIT_WAIT_MS = 3000 };

typedef struct transfer {
  CURL *curl;
  const s3_target *target;
  sdm_object_request *request;
  sdm_buf *body;
  int64_t delivered; /* to the sink, over all attempts */
  int64_t position;  /* in the object, of the next byte to send or receive; -1 before the first */
  int64_t moved, moved_ms;
  int rc; /* why a callback ended the attempt */
  bool retry;
  char error_code[64];
} transfer;

/* Idle handles keep their connections. */
static CURL *_Atomic pool[POOL];
static atomic_int in_flight;

/* A forked child has neither its parent's connections nor its threads. */
static void forget_requests(void) {
  for (int i = 0; i < POOL; i++) pool[i] = NULL;
  in_flight = 0;
}

static CURL *take_handle(void) {
  CURL *curl = NULL;
  for (int i = 0; !curl && i < POOL; i++) curl = atomic_exchange(&pool[i], NULL);
  return curl ? curl : curl_easy_init();
}

static void return_handle(CURL *curl) {
  for (int i = 0; curl && i < POOL; i++) curl = atomic_exchange(&pool[i], curl);
  curl_easy_cleanup(curl);
}

/* At exit the TLS library frees its state, which would crash a thread that is still in a request.
** This handler is registered after the library's, so it runs first. */
static atomic_bool exiting;
static _Thread_local bool is_exiting_thread;

static void stop_requests(void) {
  exiting = is_exiting_thread = true;
  for (int i = 0; in_flight > 0 && i < EXIT_WAIT_MS; i++) sdm_sleep(0.001);
}

static int check_exit(void) {
  return exiting && !is_exiting_thread ? sdm_fail(SDM_CLOSED, "the process is exiting") : 0;
}

/* Counts the request as in flight even if it fails. */
static int begin_request(CURL **curl) {
  static atomic_flag registered = ATOMIC_FLAG_INIT;
  in_flight++;
  int rc = check_exit();
  if (rc == 0 && !(*curl = take_handle())) rc = sdm_no_memory();
  if (rc == 0 && !atomic_flag_test_and_set(&registered)) {
    sdm_after_fork(forget_requests);
    atexit(stop_requests);
  }
  return rc;
}

static long status_of(const transfer *t) {
  long status = 0;
  curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &status);
  return status;
}

static const char *header_of(const transfer *t, const char *name) {
  struct curl_header *h;
  return curl_easy_header(t->curl, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK ? h->value : "";
}

/* A server may ignore the range, and a retry may repeat bytes. */
static int deliver(transfer *t, const char *bytes, int64_t size) {
  const sdm_object_request *r = t->request;
  if (t->position < 0) {
    const char *range = status_of(t) == 206 ? header_of(t, "Content-Range") : "bytes 0";
    t->position = strncmp(range, "bytes ", 6) == 0 ? strtoll(range + 6, NULL, 10) : -1;
  }
  int64_t wanted = r->position + t->delivered;
  if (t->position < 0 || (t->position > wanted && t->delivered != r->size)) {
    return sdm_fail(SDM_IO, "the server returned another range than was requested");
  }
  int64_t skip = wanted - t->position, n = size - skip;
  if (r->size >= 0 && n > r->size - t->delivered) n = r->size - t->delivered;
  t->position += size;
  if (n <= 0) return 0;
  t->delivered += n;
  int rc = r->sink(r->context, bytes + skip, (size_t)n);
  return rc < 0 ? sdm_fail(rc, "%s", "") : 0;
}

static size_t on_receive(char *bytes, size_t one, size_t size, void *context) {
  transfer *t = context;
  if (t->request->op == SDM_OBJECT_GET && status_of(t) / 100 == 2) {
    t->rc = deliver(t, bytes, (int64_t)size);
  } else {
    t->rc = t->body->size < BODY_MAX ? sdm_buf_append(t->body, bytes, size)
                                     : sdm_fail(SDM_IO, "the response is too large");
  }
  return t->rc == 0 ? one * size : CURL_WRITEFUNC_ERROR;
}

static size_t on_send(char *bytes, size_t one, size_t room, void *context) {
  transfer *t = context;
  size_t left = (size_t)(t->request->size - t->position), n = left < one * room ? left : one * room;
  int rc = n > 0 ? t->request->source(t->request->context, bytes, n, t->position) : 0;
  t->position += (int64_t)n;
  if (rc < 0) t->rc = sdm_fail(rc, "%s", "");
  return rc < 0 ? CURL_READFUNC_ABORT : n;
}

static int on_progress(void *context, curl_off_t download_size, curl_off_t downloaded,
                       curl_off_t upload_size, curl_off_t uploaded) {
  transfer *t = context;
  (void)download_size, (void)upload_size;
  if (downloaded + uploaded > t->moved) t->moved_ms = sdm_monotonic_ms();
  t->moved = downloaded + uploaded;
  if (t->rc != 0 || (t->rc = check_exit()) != 0) return 1;
  if (t->request->cancel && atomic_load(t->request->cancel)) {
    t->rc = sdm_fail(SDM_CLOSED, "the store is closing");
  } else if (sdm_monotonic_ms() - t->moved_ms > t->target->timeout_ms) {
    t->rc = sdm_fail(SDM_TIMEOUT, "no progress within remote.storage.timeout.ms");
  }
  return t->rc != 0;
}

static bool add_header(struct curl_slist **list, const char *name, const char *value) {
  char *line = sdm_format("%s: %s", name, value);
  struct curl_slist *longer = line ? curl_slist_append(*list, line) : NULL;
  sdm_free(line);
  if (longer) *list = longer;
  return longer;
}

/* The signature covers the CRC, which the server checks, rather than a SHA-256 of the body. */
static bool make_headers(const transfer *t, struct curl_slist **list) {
  const char *token = t->target->session_token;
  char crc[] = "......==";
  for (int i = 0; i < 6; i++)
    crc[i] = BASE64[((uint64_t)t->request->crc << 4 >> (30 - 6 * i)) & 63];
  return add_header(list, "x-amz-content-sha256", "UNSIGNED-PAYLOAD") &&
         (!*token || add_header(list, "x-amz-security-token", token)) &&
         (t->request->op != SDM_OBJECT_PUT || add_header(list, CRC_HEADER, crc)) &&
         (t->request->op != SDM_OBJECT_STAT || add_header(list, "x-amz-checksum-mode", "ENABLED"));
}

static void read_metadata(const transfer *t) {
  curl_off_t size = -1;
  curl_easy_getinfo(t->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &size);
  t->request->size = size;
  const char *text = header_of(t, CRC_HEADER);
  if (strspn(text, BASE64) != 6 || strcmp(text + 6, "==") != 0) return;
  int64_t bits = 0;
  for (int i = 0; i < 6; i++) bits = bits << 6 | (strchr(BASE64, text[i]) - BASE64);
  t->request->crc = bits >> 4;
}

#define SET(option, value) (curl_easy_setopt(t->curl, CURLOPT_##option, value) == CURLE_OK)

static bool set_method(transfer *t) {
  const sdm_object_request *r = t->request;
  char range[48];
  t->position = r->op == SDM_OBJECT_PUT ? 0 : -1;
  if (r->op == SDM_OBJECT_STAT) return SET(NOBODY, 1L);
  if (r->op == SDM_OBJECT_DELETE) return SET(CUSTOMREQUEST, "DELETE");
  if (r->op == SDM_OBJECT_PUT) {
    return SET(UPLOAD, 1L) && SET(INFILESIZE_LARGE, (curl_off_t)r->size) &&
           SET(READFUNCTION, on_send) && SET(READDATA, t) && SET(UPLOAD_BUFFERSIZE, 256L << 10);
  }
  if (r->op == SDM_OBJECT_LIST || r->size < 0) return true;
  snprintf(range, sizeof range, "%lld-%lld", (long long)r->position + t->delivered,
           (long long)r->position + r->size - 1);
  return SET(RANGE, range);
}

static bool set_options(transfer *t, const char *url, struct curl_slist *headers) {
  const s3_target *to = t->target;
  return SET(URL, url) && SET(HTTPHEADER, headers) && SET(AWS_SIGV4, to->signing) &&
         SET(USERNAME, to->access_key_id) && SET(PASSWORD, to->secret_access_key) &&
         (!*to->ca_bundle || SET(CAINFO, to->ca_bundle)) && SET(NOSIGNAL, 1L) &&
         SET(BUFFERSIZE, 256L << 10) && SET(WRITEFUNCTION, on_receive) && SET(WRITEDATA, t) &&
         SET(NOPROGRESS, 0L) && SET(XFERINFOFUNCTION, on_progress) && SET(XFERINFODATA, t) &&
         set_method(t);
}

/* Only the code is reported, because the rest of an error document can repeat the credentials. */
static int visit_error(void *context, const char *element, const char *text) {
  transfer *t = context;
  if (strcmp(element, "Code") != 0) return 0;
  snprintf(t->error_code, sizeof t->error_code, " %.*s", (int)strspn(text, BASE64), text);
  return 0;
}

static int interpret_status(transfer *t) {
  long status = status_of(t);
  sdm_object_op op = t->request->op;
  if (status == 200 && op == SDM_OBJECT_STAT) read_metadata(t);
  if (status / 100 == 2 || (status == 416 && op == SDM_OBJECT_GET)) return 0;
  *t->error_code = 0;
  s3_parse_xml(t->body, visit_error, t);
  const char *code = t->error_code;
  bool absent = status == 404 && (op == SDM_OBJECT_STAT || strcmp(code, " NoSuchKey") == 0);
  if (absent) return op == SDM_OBJECT_DELETE ? 0 : sdm_fail(SDM_NOT_FOUND, "no such object");
  t->retry = (status >= 500 && status != 501) || status == 408 || status == 429 ||
             strstr(code, "RequestTimeout") || strstr(code, "BadDigest");
  bool denied = status == 401 || status == 403 || strstr(code, "Token");
  bool misdirected = status / 100 == 3 || strstr(code, "AuthorizationHeaderMalformed");
  return sdm_fail(denied ? SDM_UNAUTHORIZED : SDM_UNAVAILABLE, "HTTP %ld%s%s", status, code,
                  denied        ? "; check the credentials and their permissions"
                  : misdirected ? "; check the region and the endpoint"
                                : "");
}

static int attempt(transfer *t, const char *url) {
  struct curl_slist *headers = NULL;
  sdm_buf_clear(t->body);
  t->retry = false;
  bool ready = make_headers(t, &headers) && set_options(t, url, headers);
  CURLcode result = ready ? curl_easy_perform(t->curl) : CURLE_FAILED_INIT;
  int rc = t->rc;
  if (rc == 0 && result == CURLE_OK) {
    rc = interpret_status(t);
  } else if (rc == 0) {
    t->retry = ready && result != CURLE_PEER_FAILED_VERIFICATION;
    rc = sdm_fail(SDM_UNAVAILABLE, "%s: %s", t->target->bucket_url, curl_easy_strerror(result));
  }
  curl_easy_reset(t->curl);
  curl_slist_free_all(headers);
  /* A whole object is not resumed, since it may have been replaced in between. */
  if (t->request->size < 0 && t->delivered > 0) t->retry = false;
  return rc;
}

/* A download that advances is resumed any number of times. */
int s3_send(const s3_target *target, const char *url, sdm_object_request *r, sdm_buf *body) {
  transfer t = {NULL, target, r, body, .rc = 0};
  int rc = begin_request(&t.curl);
  for (int failures = 0; rc == 0; rc = check_exit()) {
    int64_t delivered = t.delivered;
    uint16_t jitter = 0;
    t.moved_ms = sdm_monotonic_ms();
    rc = attempt(&t, url);
    failures = t.delivered > delivered ? 1 : failures + 1;
    if (rc == 0 || !t.retry || failures == ATTEMPTS) break;
    sdm_random(&jitter, sizeof jitter);
    int pause_ms = jitter % (BACKOFF_MS << (failures - 1));
    sdm_sleep(pause_ms / 1000.0);
  }
  return_handle(t.curl);
  in_flight--;
  return rc;
}
