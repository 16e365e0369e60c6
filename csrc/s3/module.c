#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "s3/s3.h"

typedef struct call {
  const sdm_remote_settings *settings;
  sdm_buf encoded, body;
  long status; /* of the last response */
} call;

static int submit(call *c, sdm_object_request *r, const char *key, const char *query) {
  s3_transfer t = {c->settings, r, key, query, &c->body, .rc = 0};
  int rc = s3_send(&t);
  c->status = t.status;
  return rc;
}

typedef struct listing {
  sdm_object_request *request;
  const char *prefix;
  bool complete;
  char *token;
} listing;

static int visit_listing(void *context, const char *element, const char *text) {
  listing *l = context;
  if (strcmp(element, "IsTruncated") == 0) l->complete = strcmp(text, "false") == 0;
  if (strcmp(element, "NextContinuationToken") == 0 && *text && !l->token) {
    return (l->token = sdm_strdup(text)) ? 0 : sdm_no_memory();
  }
  if (strcmp(element, "Key") != 0 || strncmp(text, l->prefix, strlen(l->prefix)) != 0) return 0;
  text += strlen(l->prefix);
  int rc = l->request->sink(l->request->context, text, strlen(text));
  return rc < 0 ? sdm_fail(rc, "%s", "") : 0;
}

static int list_page(call *c, listing *l) {
  sdm_buf *query = &c->encoded;
  char *token = l->token;
  l->token = NULL;
  sdm_buf_clear(query);
  int rc = token ? SDM_BUF_CONCAT(query, "continuation-token=") : 0;
  if (rc == 0 && token) rc = s3_append_encoded(query, token, false);
  if (rc == 0) rc = sdm_buf_printf(query, "%slist-type=2&prefix=", token ? "&" : "");
  if (rc == 0) rc = s3_append_encoded(query, l->prefix, false);
  if (rc == 0) rc = sdm_buf_append(query, "", 1);
  if (rc == 0) rc = submit(c, l->request, "", (char *)query->data);
  if (rc == 0) rc = s3_parse_xml(&c->body, visit_listing, l);
  if (rc == 0 && !l->complete && (!l->token || (token && strcmp(token, l->token) == 0))) {
    rc = sdm_fail(SDM_IO, "the listing is incomplete and has no new continuation token");
  }
  sdm_free(token);
  return rc;
}

static int discard(void *context, const void *bytes, size_t size) {
  (void)context, (void)bytes, (void)size;
  return 0;
}

/* The response to HEAD has no error document, so a GET of one byte finds the cause. That may also
** reveal how the service wants to be addressed. */
static int explain_stat(call *c, sdm_object_request *r, const char *key) {
  sdm_object_request probe = {SDM_OBJECT_GET, .size = 1, .sink = discard, .cancel = r->cancel};
  int rc = submit(c, &probe, key, "");
  return rc == 0 ? submit(c, r, key, "") : rc;
}

static int perform(call *c, sdm_object_request *r) {
  char key[1025]; /* S3's limit, which the limits of URLs and topic names stay within. */
  const char *prefix = strchr(c->settings->url + strlen("s3://"), '/');
  bool lists = r->op == SDM_OBJECT_LIST;
  snprintf(key, sizeof key, "%s%s%s%s", prefix ? prefix + 1 : "", prefix ? "/" : "", r->key,
           lists ? "/" : "");
  int rc = 0;
  if (lists) {
    listing l = {r, key, false, NULL};
    while (rc == 0 && !l.complete) rc = list_page(c, &l);
    sdm_free(l.token);
    return rc;
  }
  rc = s3_append_encoded(&c->encoded, key, true);
  if (rc == 0) rc = sdm_buf_append(&c->encoded, "", 1);
  if (rc == 0) rc = submit(c, r, (char *)c->encoded.data, "");
  bool unexplained = r->op == SDM_OBJECT_STAT && (c->status == 400 || c->status == 403);
  return unexplained ? explain_stat(c, r, (char *)c->encoded.data) : rc;
}

/* A suspended bucket still keeps the versions that it has. */
static int visit_versioning(void *enabled, const char *element, const char *text) {
  if (strcmp(element, "Status") != 0) return 0;
  *(bool *)enabled = strcmp(text, "Enabled") == 0 || strcmp(text, "Suspended") == 0;
  return 0;
}

/* Without the permission to ask, the version ids decide. The answer is only advice, so it gets
** little time and its failure is ignored. */
static void ask_about_versioning(call *c, const atomic_bool *cancel) {
  sdm_remote_settings brief = *c->settings;
  sdm_object_request r = {SDM_OBJECT_LIST, .cancel = cancel};
  bool enabled = false;
  if (brief.timeout_ms > 2000) brief.timeout_ms = 2000;
  call question = {.settings = &brief};
  int rc = submit(&question, &r, "", "versioning=");
  if (rc == 0) rc = s3_parse_xml(&question.body, visit_versioning, &enabled);
  if (rc == 0 || rc == SDM_UNAUTHORIZED) {
    brief.traits->versioning = enabled || rc != 0 ? SDM_VERSIONING_ON : SDM_VERSIONING_OFF;
  }
  sdm_buf_free(&question.body);
}

__attribute__((visibility("default"))) int
sediment_s3_request_2(const sdm_remote_settings *settings, sdm_object_request *r,
                      char message[SDM_MESSAGE_MAX]) {
  call c = {.settings = settings};
  sdm_remote_traits *traits = settings->traits;
  int rc = perform(&c, r);
  if (rc < 0) snprintf(message, SDM_MESSAGE_MAX, "%s", sdm_errmsg());
  /* Reads of records never make these requests, so they are not delayed. */
  bool maintains = r->op != SDM_OBJECT_GET && r->op != SDM_OBJECT_STAT;
  if (rc == 0 && maintains && traits->has_version_ids &&
      !atomic_exchange(&traits->asked_about_versioning, true)) {
    ask_about_versioning(&c, r->cancel);
  }
  sdm_buf_free(&c.encoded);
  sdm_buf_free(&c.body);
  return rc;
}
