#include "log/read/search.h"

#include "log/read/reader.h"

int sdm_log_lacks(sdm_log *l, sdm_record_test *matches, const void *context, int64_t *since) {
  sdm_reader *reader;
  sdm_record r;
  sdm_log_bounds b;
  int rc = sdm_reader_open(l, *since, SDM_TO_END, SDM_READ_NO_WAIT, &reader);
  if (rc != 0) return rc == SDM_OFFSET_OUT_OF_RANGE ? 0 : rc;
  while ((rc = sdm_reader_next(reader, &r)) == 1 && !matches(&r, context)) continue;
  int64_t end = sdm_reader_position(reader);
  sdm_reader_close(reader);
  if (rc != 0) return rc == 1 || rc == SDM_WOULD_BLOCK || rc == SDM_OFFSET_OUT_OF_RANGE ? 0 : rc;
  if ((rc = sdm_log_get_bounds(l, &b)) < 0) return rc;
  if (b.purge_floor >= *since) return 0;
  *since = end;
  return 1;
}
