/* A script needs the counts of each key. If the keys of a partition do not fit the dedupe buffer,
** a run makes one pass for each slice of them, which is a range of their hashes. All records of a
** key are in one slice, so each key is judged once, with its complete counts. */
#ifndef SDM_CLEANER_SCRIPT_SLICES_H
#define SDM_CLEANER_SCRIPT_SLICES_H

#include <stddef.h>
#include <stdint.h>

typedef struct sdm_slice {
  uint64_t first, last; /* inclusive */
} sdm_slice;

static const sdm_slice SDM_ALL_KEYS = {0, UINT64_MAX};

/* The expected share of all keys that lies in the slice. */
double sdm_slice_share(sdm_slice s);

/* Drops the upper half. Returns false if the slice is a single hash. */
bool sdm_slice_halve(sdm_slice *s);

/* Moves to the next slice, which is wider if this one had few `keys` for the `room` of the buffer.
** Returns false after the last one. */
bool sdm_slice_advance(sdm_slice *s, size_t keys, size_t room);

#endif
