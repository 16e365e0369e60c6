/* The S3 module: remote/request.h over libcurl and Expat. */
#ifndef SDM_S3_S3_H
#define SDM_S3_S3_H

#include "base/buf.h"
#include "remote/request.h"

/* ---- target.c: settings, with the AWS_* variables as defaults ---- */

typedef struct s3_target {
  const char *access_key_id, *secret_access_key, *session_token, *ca_bundle;
  const char *prefix; /* without slashes at either end */
  char bucket_url[512], signing[100];
  int64_t timeout_ms;
} s3_target;

int s3_target_resolve(const sdm_remote_settings *settings, s3_target *out);

/* Appends text in the encoding of SigV4, which libcurl 7.88 signs as it is. */
int s3_append_encoded(sdm_buf *url, const char *text, bool keep_slashes);

/* ---- xml.c ---- */

/* Calls `visit` with the text of each element. Returns its error, or SDM_IO for invalid XML. */
typedef int s3_visitor(void *context, const char *element, const char *text);
int s3_parse_xml(const sdm_buf *xml, s3_visitor *visit, void *context);

/* ---- http.c ---- */

/* Sends one request, with retries. A listing or an error document is left in `body`. */
int s3_send(const s3_target *target, const char *url, sdm_object_request *r, sdm_buf *body);

#endif
