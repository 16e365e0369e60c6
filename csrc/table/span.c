#include "table/span.h"

#include <string.h>

#include "base/assert.h"
#include "base/xxh.h"
#include "table/tree_node.h"

/* A partition's own checksum covers its fields, and adding the id ties the copy to one span. */
static void save_partition(sdm_table_file *f, uint32_t index, const sdm_table_partition *p) {
  SDM_ASSERT(f->state.span.is_open && index < f->header.partitions);
  sdm_table_partition copy = *p;
  copy.checksum = sdm_table_partition_checksum(f, index, p) + f->state.span.id;
  f->saved[index] = copy;
}

int sdm_table_begin_span(sdm_table_file *f) {
  sdm_table_state *s = &f->state;
  if (s->span.is_open) return 0;
  s->span = (sdm_table_span){.id = s->sequence + 1,
                             .heap_end = s->heap_used,
                             .keys = s->keys,
                             .changes = s->changes,
                             .extended = s->extended,
                             .root = s->tree.root,
                             .height = (uint8_t)s->tree.height,
                             .was_expiring = s->expiring > 0,
                             .is_open = 1};
  for (uint32_t i = 0; i < f->header.partitions; i++) {
    sdm_table_partition p;
    int rc = sdm_table_read_partition(f, i, &p);
    if (rc != 0) return rc;
    save_partition(f, i, &p);
  }
  return 0;
}

int sdm_table_end_span(sdm_table_file *f) {
  sdm_table_state *s = &f->state;
  if (!s->span.is_open) return 0;
  int rc = sdm_node_free_retired(f);
  if (rc != 0) return rc;
  SDM_ASSERT(s->span.heap_end <= s->heap_used && s->span.replaced_bytes <= s->live_bytes);
  SDM_ASSERT(s->published_cut <= s->cuts);
  s->live_bytes -= s->span.replaced_bytes;
  s->published_cut = s->cuts;
  s->is_blurred = s->has_blurred_goals;
  s->has_blurred_goals = 0;
  s->span = (sdm_table_span){.id = s->span.id, .heap_end = s->heap_used};
  return sdm_table_commit(f);
}

static uint64_t goals_checksum(const sdm_table_file *f, uint32_t count, uint64_t incarnation) {
  return sdm_hash64_on(incarnation, f->goals, count * sizeof *f->goals) | 1;
}

bool sdm_table_has_goals(const sdm_table_file *f, uint32_t count, uint64_t incarnation) {
  return count <= f->header.partitions &&
         f->state.span.goals_checksum == goals_checksum(f, count, incarnation);
}

int sdm_table_set_goals(sdm_table_file *f, const int64_t *goals, uint32_t count, bool is_blurred,
                        uint64_t incarnation) {
  int rc = count <= f->header.partitions ? sdm_table_begin_span(f) : sdm_table_file_corrupt(f);
  if (rc != 0) return rc;
  memcpy(f->goals, goals, count * sizeof *goals);
  f->state.span.goals_checksum = goals_checksum(f, count, incarnation);
  f->state.span.partition = 0;
  f->state.has_blurred_goals = is_blurred;
  f->state.cuts++;
  return sdm_table_commit(f);
}

int sdm_table_inherit_span(sdm_table_file *from, sdm_table_file *to) {
  SDM_ASSERT(from->state.span.is_open && from->header.partitions <= to->header.partitions);
  sdm_table_span *span = &to->state.span;
  if (!span->is_open || span->keys != from->state.span.keys) return sdm_table_file_corrupt(from);
  span->changes = from->state.span.changes;
  span->was_expiring = from->state.span.was_expiring;
  span->goals_checksum = from->state.span.goals_checksum;
  span->partition = from->state.span.partition;
  span->is_inherited = 1;
  memcpy(to->goals, from->goals, from->header.partitions * sizeof *to->goals);
  for (uint32_t i = 0; i < to->header.partitions; i++) {
    sdm_table_partition p;
    int rc = sdm_table_published_partition(from, i, &p);
    if (rc != 0) return rc;
    save_partition(to, i, &p);
  }
  return 0;
}

int sdm_table_published_state(sdm_table_file *f, sdm_table_state *out) {
  int rc = sdm_table_read_state(f, out);
  if (rc != 0 || !out->span.is_open) return rc;
  out->keys = out->span.keys;
  out->changes = out->span.changes;
  out->extended = out->span.extended;
  out->expiring = out->span.was_expiring;
  out->tree.root = out->span.root;
  out->tree.height = out->span.height;
  out->slot_index = out->partition_index = SDM_TABLE_NONE;
  return 0;
}

bool sdm_table_is_empty(sdm_table_file *f) {
  if (f->empty_commit != 0 && f->empty_commit == atomic_load(&f->page->commit)) return true;
  sdm_table_state s;
  if (sdm_table_published_state(f, &s) != 0 || s.keys != 0) return false;
  f->empty_commit = sdm_table_commit_word(s.sequence);
  return true;
}

int sdm_table_published_partition(sdm_table_file *f, uint32_t index, sdm_table_partition *out) {
  if (index >= f->header.partitions) return sdm_table_read_partition(f, index, out);
  for (;;) {
    sdm_table_state s, later;
    int rc = sdm_table_read_state(f, &s);
    if (rc != 0) return rc;
    if (s.span.is_open) {
      *out = f->saved[index];
      atomic_thread_fence(memory_order_acquire);
      if (out->checksum == sdm_table_partition_checksum(f, index, out) + s.span.id) return 0;
      if (sdm_table_is_latest(f, &s)) return sdm_table_file_corrupt(f);
      continue;
    }
    rc = sdm_table_read_partition(f, index, out);
    if (rc != 0 || sdm_table_is_latest(f, &s)) return rc;
    rc = sdm_table_read_state(f, &later);
    if (rc != 0 || later.span.id == s.span.id) return rc;
  }
}
