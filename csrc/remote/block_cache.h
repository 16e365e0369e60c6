/* Ranged reads of remote objects, through one bounded cache per process, with readahead. */
#ifndef SDM_REMOTE_BLOCK_CACHE_H
#define SDM_REMOTE_BLOCK_CACHE_H

#include "remote/objects.h"

typedef struct sdm_cached_object {
  sdm_remote *remote;
  uint64_t id; /* differs between objects, and between contents of one */
  int64_t size;
  char key[SDM_KEY_MAX];
} sdm_cached_object;

/* Reads exactly `size` bytes. Without `wait`, it returns SDM_WOULD_BLOCK while threads fetch them.
** A missing or truncated object is SDM_CORRUPT. */
int sdm_block_cache_read(const sdm_cached_object *o, void *bytes, size_t size, int64_t position,
                         bool wait);

/* Makes the next read fetch the object again. */
void sdm_block_cache_drop(uint64_t id);

#endif
