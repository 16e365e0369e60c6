/* One operation on an object store. This is also the interface of the S3 module. */
#ifndef SDM_REMOTE_REQUEST_H
#define SDM_REMOTE_REQUEST_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* The object that shows that a location is a tier, rather than an empty mount point. */
#define SDM_TIER_MARKER "sediment.tier"
#define SDM_TIER_TOPICS "topics" /* the directory of the topics' descriptions */

enum { SDM_URL_MAX = 400 };

typedef struct sdm_remote_settings {
  char url[SDM_URL_MAX + 1];
  char endpoint[256], region[64], ca_bundle[512];
  char access_key_id[256], secret_access_key[256], session_token[8192];
  int64_t timeout_ms; /* without progress */
} sdm_remote_settings;

typedef enum sdm_object_op {
  SDM_OBJECT_GET,    /* passes `size` bytes from `position` to `sink`; size -1: the whole object */
  SDM_OBJECT_PUT,    /* atomically and durably stores `size` bytes from `source` */
  SDM_OBJECT_STAT,   /* sets `size`, and `crc` if the server knows it */
  SDM_OBJECT_DELETE, /* a missing object is not an error */
  SDM_OBJECT_LIST    /* passes each name in the directory `key` to `sink`, NUL-terminated */
} sdm_object_op;

/* A request fails with SDM_NOT_FOUND only if the location is reachable and lacks the object. */
typedef struct sdm_object_request {
  sdm_object_op op;
  const char *key;
  int64_t position, size;
  int64_t crc; /* CRC-32C, or -1 */
  /* A callback's negative result ends the request with that code, and no message. */
  int (*sink)(void *context, const void *bytes, size_t size);
  int (*source)(void *context, void *bytes, size_t size, int64_t position);
  void *context;
  const atomic_bool *cancel; /* may be NULL */
} sdm_object_request;

/* The module's only export. Its name changes whenever these structures do. */
int sediment_s3_request_1(const sdm_remote_settings *settings, sdm_object_request *r,
                          char message[SDM_MESSAGE_MAX]);

#endif
