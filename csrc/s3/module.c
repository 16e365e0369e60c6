#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "s3/s3.h"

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

/* The parameters are in alphabetical order, because libcurl 7.88 does not sort them for signing. */
static int list_page(const s3_target *t, listing *l, sdm_buf *url, sdm_buf *body) {
  char *token = l->token;
  l->token = NULL;
  sdm_buf_clear(url);
  int rc = sdm_buf_printf(url, "%s/?%s", t->bucket_url, token ? "continuation-token=" : "");
  if (rc == 0 && token) rc = s3_append_encoded(url, token, false);
  if (rc == 0) rc = sdm_buf_printf(url, "%slist-type=2&prefix=", token ? "&" : "");
  if (rc == 0) rc = s3_append_encoded(url, l->prefix, false);
  if (rc == 0) rc = sdm_buf_append(url, "", 1);
  if (rc == 0) rc = s3_send(t, (char *)url->data, l->request, body);
  if (rc == 0) rc = s3_parse_xml(body, visit_listing, l);
  if (rc == 0 && !l->complete && (!l->token || (token && strcmp(token, l->token) == 0))) {
    rc = sdm_fail(SDM_IO, "the listing is incomplete and has no new continuation token");
  }
  sdm_free(token);
  return rc;
}

static int perform(const s3_target *t, sdm_object_request *r, sdm_buf *url, sdm_buf *body) {
  char key[1025]; /* S3's limit, which the limits of URLs and topic names stay within. */
  bool lists = r->op == SDM_OBJECT_LIST;
  snprintf(key, sizeof key, "%s%s%s%s", t->prefix, *t->prefix ? "/" : "", r->key, lists ? "/" : "");
  int rc = 0;
  if (lists) {
    listing l = {r, key, false, NULL};
    while (rc == 0 && !l.complete) rc = list_page(t, &l, url, body);
    sdm_free(l.token);
    return rc;
  }
  rc = sdm_buf_printf(url, "%s/", t->bucket_url);
  if (rc == 0) rc = s3_append_encoded(url, key, true);
  if (rc == 0) rc = sdm_buf_append(url, "", 1);
  return rc == 0 ? s3_send(t, (char *)url->data, r, body) : rc;
}

__attribute__((visibility("default"))) int
sediment_s3_request_1(const sdm_remote_settings *settings, sdm_object_request *r,
                      char message[SDM_MESSAGE_MAX]) {
  sdm_buf url = SDM_BUF_INIT, body = SDM_BUF_INIT;
  s3_target target;
  int rc = s3_target_resolve(settings, &target);
  if (rc == 0) rc = perform(&target, r, &url, &body);
  if (rc < 0) snprintf(message, SDM_MESSAGE_MAX, "%s", sdm_errmsg());
  sdm_buf_free(&url);
  sdm_buf_free(&body);
  return rc;
}
