/* Iterating over a partition's records. sediment.h has the public part. */
#ifndef SDM_LOG_READ_READER_H
#define SDM_LOG_READ_READER_H

#include "log/log.h"

enum { SDM_READ_SPARING_CACHE = 1 << 16 };     /* an internal flag of sdm_reader_open: see sdm_scanner_spare_cache */

/* Decides which records a reader gives; NULL filter: all. */
typedef struct sdm_reader_filter {
  bool (*wants)(void *context, const sdm_record *r);
  void (*free)(void *context);
  void *context;
} sdm_reader_filter;

/* The reader owns the filter from a successful call on. */
void sdm_reader_set_filter(sdm_reader *r, const sdm_reader_filter *filter);

#endif
