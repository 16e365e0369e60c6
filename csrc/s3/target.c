#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "s3/s3.h"

#define UNRESERVED "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"

static const char *or_variable(const char *value, const char *name) {
  const char *found = *value ? value : getenv(name);
  return found ? found : "";
}

/* The three values belong together, so options and variables are never mixed. */
static int resolve_credentials(const sdm_remote_settings *s, s3_target *t) {
  bool given = *s->access_key_id || *s->secret_access_key;
  t->access_key_id = given ? s->access_key_id : or_variable("", "AWS_ACCESS_KEY_ID");
  t->secret_access_key = given ? s->secret_access_key : or_variable("", "AWS_SECRET_ACCESS_KEY");
  t->session_token = given ? s->session_token : or_variable("", "AWS_SESSION_TOKEN");
  if (!*t->access_key_id || !*t->secret_access_key) {
    return sdm_fail(SDM_UNAUTHORIZED, "no credentials; set AWS_ACCESS_KEY_ID and "
                                      "AWS_SECRET_ACCESS_KEY, or the remote.storage.s3.* options");
  }
  if (!strpbrk(t->access_key_id, "\r\n") && !strpbrk(t->session_token, "\r\n")) return 0;
  return sdm_fail(SDM_UNAUTHORIZED, "the credentials contain a line break");
}

static int use_endpoint(const char *endpoint, const char *bucket, s3_target *t) {
  size_t size = strlen(endpoint);
  bool is_http = strncmp(endpoint, "http://", 7) == 0 || strncmp(endpoint, "https://", 8) == 0;
  if (!is_http || size > 255 || strpbrk(endpoint, "@?# \r\n")) {
    return sdm_fail(SDM_UNAVAILABLE,
                    "the endpoint must be http://host[:port] or https://host[:port]");
  }
  while (endpoint[size - 1] == '/') size--;
  snprintf(t->bucket_url, sizeof t->bucket_url, "%.*s/%s", (int)size, endpoint, bucket);
  return 0;
}

int s3_target_resolve(const sdm_remote_settings *settings, s3_target *out) {
  const char *region =
      or_variable(or_variable(settings->region, "AWS_REGION"), "AWS_DEFAULT_REGION");
  const char *endpoint =
      or_variable(or_variable(settings->endpoint, "AWS_ENDPOINT_URL_S3"), "AWS_ENDPOINT_URL");
  const char *path = settings->url + strlen("s3://");
  char bucket[64];
  size_t size = strcspn(path, "/");
  snprintf(bucket, sizeof bucket, "%.*s", (int)size, path);
  out->prefix = path + size + (path[size] == '/');
  out->ca_bundle = or_variable(settings->ca_bundle, "AWS_CA_BUNDLE");
  out->timeout_ms = settings->timeout_ms;
  if (!*region) region = "us-east-1";
  if (strlen(region) > 63 || region[strspn(region, UNRESERVED)] || strchr(region, '.')) {
    return sdm_fail(SDM_UNAVAILABLE, "the region must be a name such as eu-west-1");
  }
  snprintf(out->signing, sizeof out->signing, "aws:amz:%s:s3", region);
  int rc = resolve_credentials(settings, out);
  if (rc != 0 || *endpoint) return rc != 0 ? rc : use_endpoint(endpoint, bucket, out);
  const char *domain = strncmp(region, "cn-", 3) == 0 ? "amazonaws.com.cn" : "amazonaws.com";
  if (strchr(bucket, '.')) { /* As a host name it would not match AWS's wildcard certificate. */
    snprintf(out->bucket_url, sizeof out->bucket_url, "https://s3.%s.%s/%s", region, domain,
             bucket);
  } else {
    snprintf(out->bucket_url, sizeof out->bucket_url, "https://%s.s3.%s.%s", bucket, region,
             domain);
  }
  return 0;
}

int s3_append_encoded(sdm_buf *url, const char *text, bool keep_slashes) {
  int rc = 0;
  for (const char *p = text; rc == 0 && *p; p++) {
    bool plain = strchr(UNRESERVED, *p) || (*p == '/' && keep_slashes);
    rc = plain ? sdm_buf_append(url, p, 1) : sdm_buf_printf(url, "%%%02X", (unsigned char)*p);
  }
  return rc;
}
