/* How far searches of a remote segment have come. A search that must not wait starts again after
** each cache miss, and without these it would never get further than the cache is large. */
#ifndef SDM_SEGMENT_BOOKMARKS_H
#define SDM_SEGMENT_BOOKMARKS_H

#include "format/index.h"

enum { SDM_BOOKMARK_STRIDE = 1 << 20 };

/* Thread-safe. */
typedef struct sdm_bookmarks sdm_bookmarks;

sdm_bookmarks *sdm_bookmarks_new(int64_t segment_size); /* NULL if out of memory */
void sdm_bookmarks_free(sdm_bookmarks *b);              /* accepts NULL */

/* Adds to the offset index, one entry per stride. */
void sdm_bookmarks_note_batch(sdm_bookmarks *b, sdm_index_entry batch);

/* Advances `best` to the last noted batch that ends at or before `offset`. */
void sdm_bookmarks_find_batch(sdm_bookmarks *b, int64_t offset, sdm_index_entry *best);

/* Notes that the records before `offset` are older than `ms`. */
void sdm_bookmarks_note_time(sdm_bookmarks *b, int64_t ms, int64_t offset);

/* Returns an offset before which all records are older than `ms`, or 0. */
int64_t sdm_bookmarks_find_time(sdm_bookmarks *b, int64_t ms);

#endif
