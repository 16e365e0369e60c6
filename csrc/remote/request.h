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
#define SDM_TIER_WRITERS "writers"

enum { SDM_URL_MAX = 400 };

#define SDM_ADDRESSING_STYLES "auto path virtual"

typedef enum sdm_versioning {
  SDM_VERSIONING_UNKNOWN,
  SDM_VERSIONING_OFF,
  SDM_VERSIONING_ON /* The bucket keeps deleted objects. */
} sdm_versioning;

/* What responses have revealed about the service. All requests to one location share it. */
typedef struct sdm_remote_traits {
  atomic_bool rejects_checksums, needs_virtual_host, has_version_ids, asked_about_versioning;
  atomic_int versioning;
} sdm_remote_traits;

typedef struct sdm_remote_credentials {
  char access_key_id[256], secret_access_key[256], session_token[8192];
  char profile[128], file[512];
} sdm_remote_credentials;

typedef struct sdm_remote_settings {
  char url[SDM_URL_MAX + 1];
  char endpoint[256], region[64], ca_bundle[512], addressing_style[16];
  sdm_remote_credentials credentials;
  int64_t timeout_ms; /* without progress */
  sdm_remote_traits *traits;
} sdm_remote_settings;

typedef enum sdm_object_op {
  SDM_OBJECT_GET,    /* passes `size` bytes from `position` to `sink`; size -1: the whole object */
  SDM_OBJECT_PUT,    /* atomically and durably stores `size` bytes from `source` */
  SDM_OBJECT_STAT,   /* sets `size`, and `crc` if the server knows it */
  SDM_OBJECT_DELETE, /* a missing object is not an error */
  SDM_OBJECT_LIST    /* passes each name in the directory `key` to `sink`, NUL-terminated */
} sdm_object_op;

/* A request fails with SDM_NOT_FOUND only if the location is reachable and lacks the object.
** STAT may be given the `source` and `size` of what was uploaded. It then also sets `crc` if other
** metadata, such as the ETag, shows that the object has that content. */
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
  struct {
    bool known;
    uint8_t md5[16];
    uint32_t crc;
  } digest; /* of the source; the S3 module keeps it from a PUT for the STAT that follows */
} sdm_object_request;

/* The module's only export. Its name changes whenever these structures do. */
int sediment_s3_request_2(const sdm_remote_settings *settings, sdm_object_request *r,
                          char message[SDM_MESSAGE_MAX]);

#endif
