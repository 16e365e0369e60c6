/* Keeps bulk reads and writes from filling the page cache. All of this is advice to the kernel:
** failures are ignored, and nothing happens on a simulated disk. */
#ifndef SDM_OS_PAGE_CACHE_H
#define SDM_OS_PAGE_CACHE_H

#include "base/buf.h"
#include "os/fs.h"

/* Remembers which pages of a file were cached, and evicts the others after they were used. It has
** its own descriptor, so it may outlive the sdm_file. A zeroed guard does nothing. */
typedef struct sdm_cache_guard {
  bool active;
  int fd;
  int64_t page_size;
  sdm_buf cached;  /* a byte for each page; bit 0 is set if it may stay */
  int64_t evicted; /* the position of the last eviction */
} sdm_cache_guard;

/* Call before reading the first `size` bytes, because readahead changes what is cached. */
void sdm_cache_guard_reads(sdm_cache_guard *g, sdm_file *f, int64_t size);
bool sdm_cache_was_cold(const sdm_cache_guard *g, int64_t position);

/* Reports that the bytes before `position` are no longer needed. */
void sdm_cache_passed(sdm_cache_guard *g, int64_t position);

/* Reports a sequential write and starts its writeback, since only clean pages can be evicted. */
void sdm_cache_written(sdm_cache_guard *g, sdm_file *f, int64_t position, size_t size, bool cold);

/* Evicts the rest. After writing, sync the file first. */
void sdm_cache_guard_end(sdm_cache_guard *g);

void sdm_cache_evict(sdm_file *f);

#endif
