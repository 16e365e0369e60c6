#include "segment/bookmarks.h"

#include "base/mem.h"
#include "os/thread.h"

enum { TIMES = 64 };

struct sdm_bookmarks {
  sdm_mutex lock;
  struct {
    int64_t ms, offset;
  } times[TIMES];
  size_t noted_times, strides;
  sdm_index_entry batches[];
};

sdm_bookmarks *sdm_bookmarks_new(int64_t segment_size) {
  size_t strides = (size_t)(segment_size / SDM_BOOKMARK_STRIDE) + 1;
  sdm_bookmarks *b = sdm_calloc(1, sizeof *b + strides * sizeof *b->batches);
  if (!b) return NULL;
  sdm_mutex_init(&b->lock);
  b->strides = strides;
  return b;
}

void sdm_bookmarks_free(sdm_bookmarks *b) {
  if (b) sdm_mutex_destroy(&b->lock);
  sdm_free(b);
}

void sdm_bookmarks_note_batch(sdm_bookmarks *b, sdm_index_entry batch) {
  sdm_mutex_lock(&b->lock);
  b->batches[batch.position / SDM_BOOKMARK_STRIDE] = batch;
  sdm_mutex_unlock(&b->lock);
}

void sdm_bookmarks_find_batch(sdm_bookmarks *b, int64_t offset, sdm_index_entry *best) {
  sdm_mutex_lock(&b->lock);
  for (const sdm_index_entry *e = b->batches; e < b->batches + b->strides; e++) {
    if (e->offset <= offset && e->position > best->position) *best = *e;
  }
  sdm_mutex_unlock(&b->lock);
}

void sdm_bookmarks_note_time(sdm_bookmarks *b, int64_t ms, int64_t offset) {
  size_t i = 0;
  sdm_mutex_lock(&b->lock);
  while (i < TIMES && b->times[i].ms != ms) i++;
  if (i == TIMES) i = b->noted_times++ % TIMES;
  b->times[i].ms = ms;
  b->times[i].offset = offset;
  sdm_mutex_unlock(&b->lock);
}

int64_t sdm_bookmarks_find_time(sdm_bookmarks *b, int64_t ms) {
  int64_t offset = 0;
  sdm_mutex_lock(&b->lock);
  for (size_t i = 0; i < TIMES; i++) {
    if (b->times[i].ms <= ms && b->times[i].offset > offset) offset = b->times[i].offset;
  }
  sdm_mutex_unlock(&b->lock);
  return offset;
}
