/* The file `sediment.journal`: a header, and records of commits and marks (journal/FORMAT.md). */
#ifndef SDM_JOURNAL_RECORD_H
#define SDM_JOURNAL_RECORD_H

#include <stdbool.h>

#include "format/checkpoint.h"
#include "os/host.h"

enum { SDM_JOURNAL_HEADER = 56, SDM_JOURNAL_RECORD = 24 };
enum { SDM_JOURNAL_PART = 20, SDM_JOURNAL_MARK = 48 };

typedef enum sdm_journal_type { SDM_JOURNAL_COMMIT = 1, SDM_JOURNAL_MARKS } sdm_journal_type;

typedef struct sdm_journal_header {
  uint8_t boot_id[SDM_BOOT_ID];
  uint64_t seed;
  uint64_t decided; /* the last commit before the file began */
} sdm_journal_header;

typedef struct sdm_journal_record {
  sdm_journal_type type;
  size_t size;    /* with its head */
  int64_t synced; /* the file was durable up to here when the record was written */
} sdm_journal_record;

typedef struct sdm_journal_part { /* its batches follow */
  uint32_t slot, size;
  int32_t count;
  int64_t first; /* the partition's end before the commit */
} sdm_journal_part;

typedef struct sdm_journal_mark { /* the partition is durable up to here */
  uint32_t slot;
  int32_t partition;
  sdm_uuid topic_id;
  int64_t end, segment_base, position;
} sdm_journal_mark;

void sdm_journal_header_encode(uint8_t *out, const sdm_journal_header *h);
bool sdm_journal_header_decode(const uint8_t *bytes, size_t size, sdm_journal_header *out);

/* Fills in the head of the record at `bytes`, which will lie at `position` of the file. */
void sdm_journal_record_seal(uint8_t *bytes, const sdm_journal_record *r, uint64_t seed,
                             int64_t position);

/* Whether an intact record lies at `position` of the file. */
bool sdm_journal_record_decode(const uint8_t *file, size_t size, uint64_t seed, size_t position,
                               sdm_journal_record *out);

/* The same for `size` bytes that were read from that position. */
bool sdm_journal_record_check(const uint8_t *bytes, size_t size, uint64_t seed, int64_t position,
                              sdm_journal_record *out);

void sdm_journal_part_encode(uint8_t *out, const sdm_journal_part *p);
sdm_journal_part sdm_journal_part_decode(const uint8_t *bytes);
void sdm_journal_mark_encode(uint8_t *out, const sdm_journal_mark *m);
sdm_journal_mark sdm_journal_mark_decode(const uint8_t *bytes);

#endif
