#include "table/cursor.h"

#include "table/span.h"

enum { FIRST_BATCH = 16, PREFETCHED = 8 };

typedef struct walk {
  sdm_table_file *file;
  sdm_table_cursor *cursor;
  const sdm_table_seek *seek;
  int wanted;
  sdm_table_state state;
} walk;

static bool is_reverse(const sdm_table_seek *seek) { return seek->flags & SDM_SEEK_REVERSE; }

static bool precedes(const sdm_table_seek *seek, sdm_table_key a, sdm_table_key b) {
  int order = sdm_table_compare(a, b);
  return is_reverse(seek) ? order > 0 : order < 0;
}

static bool has_started(const sdm_table_seek *seek, sdm_table_key key) {
  if (!seek->start.bytes) return true;
  return seek->flags & SDM_SEEK_INCLUSIVE ? !precedes(seek, key, seek->start)
                                          : precedes(seek, seek->start, key);
}

static bool has_ended(const sdm_table_seek *seek, sdm_table_key key) {
  return seek->stop.bytes && (sdm_table_compare(key, seek->stop) < 0) == is_reverse(seek);
}

/* The writer stores a slot after the commit. Until then `get` does not find the key either. */
static bool is_pending(const walk *w, uint32_t slot) {
  sdm_table_entry e;
  return slot == w->state.slot_index && sdm_table_entry_in(w->file, NULL, slot, &e) == 0;
}

static int gather(walk *w, uint32_t id, uint32_t level, bool has_start) {
  sdm_table_cursor *c = w->cursor;
  sdm_node n;
  int rc = sdm_node_load(w->file, &w->state, id, level, &n);
  if (rc != 0) return rc;
  bool reverse = is_reverse(w->seek), inclusive = w->seek->flags & SDM_SEEK_INCLUSIVE;
  int step = reverse ? -1 : 1, at = reverse ? n.count - 1 : 0;
  if (has_start) {
    at = sdm_node_rank(w->file, &w->state, &n, w->seek->start, inclusive == reverse);
    if (at < 0) return at;
    at -= reverse || level > 0;
  }
  for (; rc == 0 && at >= 0 && at < n.count && c->count < w->wanted; at += step) {
    const uint32_t *item = sdm_node_item(&n, at);
    if (level == 0) {
      if (!is_pending(w, item[SDM_ITEM_SLOT])) c->slots[c->count++] = item[SDM_ITEM_SLOT];
      continue;
    }
    if (level == 1 && w->wanted > FIRST_BATCH && at + step >= 0 && at + step < n.count) {
      sdm_node_prefetch(w->file, sdm_node_item(&n, at + step)[SDM_ITEM_CHILD]);
    }
    rc = gather(w, item[SDM_ITEM_CHILD], level - 1, has_start);
    has_start = false;
  }
  return rc;
}

/* Selects the nearest keys in one pass. It serves while a file cannot be given its tree. */
static int scan(const walk *w) {
  enum { LAST = SDM_CURSOR_SLOTS - 1 };
  sdm_table_cursor *c = w->cursor;
  sdm_table_key keys[SDM_CURSOR_SLOTS];
  for (uint32_t slot = 0; slot < w->file->header.slot_count; slot++) {
    sdm_table_entry e;
    sdm_table_prefetch_entries(w->file, &(uint32_t){slot + 2 * PREFETCHED}, 1);
    int rc = sdm_table_published_in(w->file, slot, &e);
    if (rc < 0) return rc;
    if (rc == 0 || !sdm_table_entry_is_listed(&e)) continue;
    sdm_table_key key = sdm_table_key_of(&e);
    if (!has_started(w->seek, key) || has_ended(w->seek, key)) continue;
    if (c->count > LAST && !precedes(w->seek, key, keys[LAST])) continue;
    int at = c->count > LAST ? LAST : c->count++;
    for (; at > 0 && precedes(w->seek, key, keys[at - 1]); at--) {
      keys[at] = keys[at - 1];
      c->slots[at] = c->slots[at - 1];
    }
    keys[at] = key;
    c->slots[at] = slot;
  }
  return 0;
}

static int fill_from_state(walk *w) {
  const sdm_table_tree *tree = &w->state.tree;
  if (tree->order != SDM_TABLE_ORDERED) {
    return w->seek->flags & SDM_SEEK_SCAN ? scan(w) : SDM_UNSUPPORTED;
  }
  if (tree->height == 0) return 0;
  return gather(w, tree->root, tree->height - 1, w->seek->start.bytes != NULL);
}

static void prefetch_from(const sdm_table_file *f, const sdm_table_cursor *c, int at) {
  int count = c->count - at;
  if (count > 0)
    sdm_table_prefetch_entries(f, c->slots + at, count < PREFETCHED ? count : PREFETCHED);
}

/* Without a small limit the stop may be near, so a cursor starts with few keys and doubles them. */
static int batch_size(const sdm_table_cursor *c, int wanted) {
  int size = wanted < 1 || wanted > SDM_CURSOR_SLOTS ? FIRST_BATCH : wanted;
  if (size < 2 * c->count) size = 2 * c->count;
  return size < SDM_CURSOR_SLOTS ? size : SDM_CURSOR_SLOTS;
}

static int fill(sdm_table_file *f, sdm_table_cursor *c, const sdm_table_seek *seek) {
  walk w = {f, c, seek, .wanted = batch_size(c, seek->wanted)};
  int rc = SDM_TREE_STALE;
  while (rc == SDM_TREE_STALE) {
    c->at = c->count = 0;
    rc = sdm_table_published_state(f, &w.state);
    if (rc == 0) rc = fill_from_state(&w);
  }
  c->heap_end = sdm_table_published_end(&w.state);
  c->is_last = c->count < w.wanted;
  c->seed = rc == 0 ? f->header.seed : 0;
  sdm_table_prefetch_slots(f, c->slots, c->count);
  prefetch_from(f, c, 0);
  return rc;
}

int sdm_table_cursor_next(sdm_table_file *f, sdm_table_cursor *c, const sdm_table_seek *seek,
                          sdm_table_entry *out) {
  if (c->seed == f->header.seed && c->at == c->count && c->is_last) return 0;
  if (c->seed != f->header.seed || c->at == c->count) {
    int rc = fill(f, c, seek);
    if (rc != 0 || c->count == 0) return rc;
  }
  if (c->at % PREFETCHED == 0) prefetch_from(f, c, c->at + PREFETCHED);
  if (sdm_table_published_in(f, c->slots[c->at], out) != 1) return sdm_table_file_corrupt(f);
  if (c->at == 0 && !has_started(seek, sdm_table_key_of(out))) return sdm_table_file_corrupt(f);
  if (has_ended(seek, sdm_table_key_of(out))) return 0;
  c->at++;
  if (out->is_in_span && out->position >= c->heap_end) c->seed = 0; /* It may have added keys. */
  return 1;
}
