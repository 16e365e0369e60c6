#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "s3/s3.h"

#define REGION_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_~"

static const char *either(const char *value, const char *fallback) {
  return *value ? value : fallback;
}

static const char *variable(const char *name) {
  const char *found = getenv(name);
  return found ? found : "";
}

static const char *profile_name(const sdm_remote_settings *s) {
  const char *named = either(variable("AWS_PROFILE"), variable("AWS_DEFAULT_PROFILE"));
  return either(s->credentials.profile, either(named, "default"));
}

/* The credentials file overrides the config file. */
static const char *from_profile(const s3_target *t, const char *name) {
  return either(s3_profile_get(&t->credentials, name), s3_profile_get(&t->config, name));
}

static bool take(s3_target *t, const char *id, const char *secret, const char *token) {
  t->access_key_id = id;
  t->secret_access_key = secret;
  t->session_token = token;
  return *id || *secret;
}

static bool take_profile(s3_target *t, const s3_profile *p) {
  return take(
      t, s3_profile_get(p, "aws_access_key_id"), s3_profile_get(p, "aws_secret_access_key"),
      either(s3_profile_get(p, "aws_session_token"), s3_profile_get(p, "aws_security_token")));
}

static int check_credentials(const s3_target *t, const char *source) {
  if (!*t->access_key_id || !*t->secret_access_key) {
    return sdm_fail(SDM_UNAUTHORIZED, "the credentials in %s have no %s", source,
                    *t->access_key_id ? "secret access key" : "access key id");
  }
  if (!strpbrk(t->access_key_id, "\r\n") && !strpbrk(t->session_token, "\r\n")) return 0;
  return sdm_fail(SDM_UNAUTHORIZED, "the credentials in %s contain a line break", source);
}

static int fail_without_credentials(const s3_target *t, const char *name) {
  static const char *const INDIRECT[] = {"role_arn", "credential_process", "sso_session",
                                         "sso_start_url"};
  for (size_t i = 0; i < sizeof INDIRECT / sizeof *INDIRECT; i++) {
    if (!*from_profile(t, INDIRECT[i])) continue;
    return sdm_fail(SDM_UNAUTHORIZED,
                    "profile '%s' uses %s, which is not supported; write its keys to %s", name,
                    INDIRECT[i], t->credentials.path);
  }
  return sdm_fail(SDM_UNAUTHORIZED,
                  "no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, the "
                  "remote.storage.s3.* options, or keys for profile '%s' in %s",
                  name, t->credentials.path);
}

/* The key id, secret and token come from one source. Returns 1 if that is the profile. */
static int resolve_credentials(const sdm_remote_settings *s, s3_target *t) {
  const sdm_remote_credentials *c = &s->credentials;
  const char *source = NULL, *name = profile_name(s);
  if (take(t, c->access_key_id, c->secret_access_key, c->session_token)) {
    source = "the store options";
  } else if (!*c->profile && !*c->file &&
             take(t, variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"),
                  variable("AWS_SESSION_TOKEN"))) {
    source = "the environment";
  }
  /* A worker that has dropped its privileges often cannot read the files in HOME. */
  int config_rc = s3_profile_read(&t->config, variable("AWS_CONFIG_FILE"), true, name);
  if (config_rc == SDM_NO_MEMORY) return config_rc;
  if (source) return check_credentials(t, source);
  const char *path = either(c->file, variable("AWS_SHARED_CREDENTIALS_FILE"));
  int rc = s3_profile_read(&t->credentials, path, false, name);
  if (rc != 0) return rc;
  source = take_profile(t, &t->credentials) ? t->credentials.path
           : take_profile(t, &t->config)    ? t->config.path
                                            : NULL;
  if (!source) return config_rc != 0 ? config_rc : fail_without_credentials(t, name);
  return (rc = check_credentials(t, source)) == 0 ? 1 : rc;
}

static void address(s3_target *t, const char *host, const char *path, const char *bucket,
                    bool is_virtual) {
  snprintf(t->host, sizeof t->host, "%s%s%s", is_virtual ? bucket : "", is_virtual ? "." : "",
           host);
  snprintf(t->root, sizeof t->root, "%s%s%s", path, is_virtual ? "" : "/",
           is_virtual ? "" : bucket);
}

static int use_endpoint(s3_target *t, const char *endpoint, const char *bucket, bool is_virtual) {
  char host[256], path[256];
  bool secure = strncmp(endpoint, "https://", 8) == 0;
  const char *rest = secure ? endpoint + 8 : strncmp(endpoint, "http://", 7) ? "" : endpoint + 7;
  size_t size = strcspn(rest, "/"), end = strlen(rest);
  if (size == 0 || strlen(endpoint) > 255 || strpbrk(endpoint, "@?# \r\n")) {
    return sdm_fail(SDM_UNAVAILABLE,
                    "the endpoint must be http://host[:port] or https://host[:port]");
  }
  while (end > size && rest[end - 1] == '/') end--;
  snprintf(host, sizeof host, "%.*s", (int)size, rest);
  snprintf(path, sizeof path, "%.*s", (int)(end - size), rest + size);
  /* Proxies drop a default port from the Host header, which would break the signature. */
  char *port = strrchr(host, ':');
  if (port && strcmp(port, secure ? ":443" : ":80") == 0) *port = 0;
  bool is_address = *host == '[' || !host[strspn(host, "0123456789.:")];
  if (is_virtual || is_address) t->may_use_virtual_host = false;
  t->scheme = secure ? "https" : "http";
  address(t, host, path, bucket, is_virtual && !is_address);
  return 0;
}

static int resolve_address(const sdm_remote_settings *s, s3_target *t, const char *endpoint) {
  const char *style = either(either(s->addressing_style, variable("AWS_S3_ADDRESSING_STYLE")),
                             either(s3_profile_get(&t->config, "s3.addressing_style"), "auto"));
  if (!sdm_is_listed(style, strlen(style), SDM_ADDRESSING_STYLES)) {
    return sdm_fail(SDM_UNAVAILABLE, "the addressing style must be auto, path or virtual");
  }
  char bucket[64], host[128];
  const char *path = s->url + strlen("s3://");
  snprintf(bucket, sizeof bucket, "%.*s", (int)strcspn(path, "/"), path);
  bool automatic = sdm_is_word(style, "auto");
  t->may_use_virtual_host = *endpoint && automatic;
  if (*endpoint) {
    return use_endpoint(t, endpoint, bucket,
                        automatic ? s->traits->needs_virtual_host : sdm_is_word(style, "virtual"));
  }
  t->scheme = "https";
  snprintf(host, sizeof host, "s3.%s.amazonaws.com%s", t->region,
           strncmp(t->region, "cn-", 3) == 0 ? ".cn" : "");
  /* As a host name, a bucket with a dot would not match AWS's wildcard certificate. */
  address(t, host, "", bucket, !sdm_is_word(style, "path") && !strchr(bucket, '.'));
  return 0;
}

static bool wants_checksum(const s3_target *t, const char *variable_name, const char *setting) {
  return !sdm_is_word(either(variable(variable_name), s3_profile_get(&t->config, setting)),
                      "when_required");
}

int s3_target_resolve(const sdm_remote_settings *s, s3_target *t) {
  int rc = resolve_credentials(s, t);
  if (rc < 0) return rc;
  /* A profile must not send the keys of another source to its own endpoint. */
  bool own = rc == 1;
  const char *region = either(variable("AWS_REGION"), variable("AWS_DEFAULT_REGION"));
  const char *endpoint = either(variable("AWS_ENDPOINT_URL_S3"), variable("AWS_ENDPOINT_URL"));
  endpoint = either(either(s->endpoint, endpoint), own ? from_profile(t, "endpoint_url") : "");
  region = either(either(s->region, region), own ? from_profile(t, "region") : "");
  t->region = either(region, "us-east-1");
  t->ca_bundle = either(either(s->ca_bundle, variable("AWS_CA_BUNDLE")),
                        own ? from_profile(t, "ca_bundle") : "");
  if (strlen(t->region) > 63 || t->region[strspn(t->region, REGION_CHARACTERS)]) {
    return sdm_fail(SDM_UNAVAILABLE, "the region must be a name such as eu-west-1");
  }
  if (!*endpoint && own && *from_profile(t, "services")) {
    return sdm_fail(SDM_UNAVAILABLE, "the profile's services section is not supported; set "
                                     "endpoint_url in the profile, or AWS_ENDPOINT_URL");
  }
  t->sends_checksum =
      wants_checksum(t, "AWS_REQUEST_CHECKSUM_CALCULATION", "request_checksum_calculation");
  t->requests_checksum =
      wants_checksum(t, "AWS_RESPONSE_CHECKSUM_VALIDATION", "response_checksum_validation");
  return resolve_address(s, t, endpoint);
}

void s3_target_free(s3_target *t) {
  sdm_buf_free(&t->credentials.pairs);
  sdm_buf_free(&t->config.pairs);
}
