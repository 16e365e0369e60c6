/* AWS Signature Version 4. libcurl's own signer cannot be used, because its releases disagree on
** how to encode a query and a key id. */
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <string.h>

#include "s3/s3.h"

#define UNRESERVED "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"
#define ALGORITHM "AWS4-HMAC-SHA256"

enum { HASH = 32 };

int s3_append_encoded(sdm_buf *url, const char *text, bool keep_slashes) {
  int rc = 0;
  for (const char *p = text; rc == 0 && *p; p++) {
    bool plain = strchr(UNRESERVED, *p) || (*p == '/' && keep_slashes);
    rc = plain ? sdm_buf_append(url, p, 1) : sdm_buf_printf(url, "%%%02X", (unsigned char)*p);
  }
  return rc;
}

static void to_hex(const uint8_t hash[HASH], char out[2 * HASH + 1]) {
  for (size_t i = 0; i < HASH; i++) snprintf(out + 2 * i, 3, "%02x", hash[i]);
}

static int fail_crypto(void) { return sdm_fail(SDM_UNSUPPORTED, "libcrypto provides no SHA-256"); }

static int append_names(sdm_buf *out, const s3_message *m) {
  const char *separator = "";
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < m->header_count; i++) {
    if (!*m->headers[i].value) continue;
    rc = SDM_BUF_CONCAT(out, separator, m->headers[i].name);
    separator = ";";
  }
  return rc;
}

/* Spaces around the value are dropped, and each run within it counts as one. */
static int append_header(sdm_buf *out, const s3_header *h) {
  int rc = SDM_BUF_CONCAT(out, h->name, ":");
  for (const char *p = h->value + strspn(h->value, " \t"); rc == 0 && *p;) {
    size_t size = strcspn(p, " \t");
    const char *next = p + size + strspn(p + size, " \t");
    rc = sdm_buf_printf(out, "%.*s%s", (int)size, p, *next ? " " : "");
    p = next;
  }
  return rc == 0 ? SDM_BUF_CONCAT(out, "\n") : rc;
}

static int hash_request(const s3_message *m, char out[2 * HASH + 1]) {
  sdm_buf text = SDM_BUF_INIT;
  uint8_t hash[HASH];
  int rc = SDM_BUF_CONCAT(&text, m->method, "\n", m->path, "\n", m->query, "\n");
  for (size_t i = 0; rc == 0 && i < m->header_count; i++) {
    if (*m->headers[i].value) rc = append_header(&text, &m->headers[i]);
  }
  if (rc == 0) rc = SDM_BUF_CONCAT(&text, "\n");
  if (rc == 0) rc = append_names(&text, m);
  if (rc == 0) rc = SDM_BUF_CONCAT(&text, "\n", S3_PAYLOAD);
  if (rc == 0 && !EVP_Digest(text.data, text.size, hash, NULL, EVP_sha256(), NULL)) {
    rc = fail_crypto();
  }
  if (rc == 0) to_hex(hash, out);
  sdm_buf_free(&text);
  return rc;
}

/* Each step's HMAC is the key of the next, and the last is the signature. */
static int chain(const char *secret, const char *const *steps, char out[2 * HASH + 1]) {
  sdm_buf key = SDM_BUF_INIT;
  uint8_t hash[HASH] = {0};
  int rc = SDM_BUF_CONCAT(&key, "AWS4", secret);
  for (; rc == 0 && *steps; steps++) {
    bool done = HMAC(EVP_sha256(), key.data, (int)key.size, (const uint8_t *)*steps, strlen(*steps),
                     hash, NULL);
    sdm_buf_clear(&key);
    rc = done ? sdm_buf_append(&key, hash, HASH) : fail_crypto();
  }
  to_hex(hash, out);
  sdm_buf_free(&key);
  return rc;
}

int s3_sign(const s3_target *t, const s3_message *m, sdm_buf *out) {
  char day[9], scope[96], hex[2 * HASH + 1], text[256];
  snprintf(day, sizeof day, "%.8s", m->date);
  snprintf(scope, sizeof scope, "%s/%s/s3/aws4_request", day, t->region);
  int rc = hash_request(m, hex);
  if (rc != 0) return rc;
  snprintf(text, sizeof text, ALGORITHM "\n%s\n%s\n%s", m->date, scope, hex);
  const char *steps[] = {day, t->region, "s3", "aws4_request", text, NULL};
  rc = chain(t->secret_access_key, steps, hex);
  if (rc == 0) {
    rc =
        sdm_buf_printf(out, ALGORITHM " Credential=%s/%s, SignedHeaders=", t->access_key_id, scope);
  }
  if (rc == 0) rc = append_names(out, m);
  return rc == 0 ? sdm_buf_printf(out, ", Signature=%s%c", hex, 0) : rc;
}
