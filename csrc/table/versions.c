#include "table/versions.h"

#include "base/buf.h"
#include "table/tree.h"
#include "table/varint.h"

bool sdm_table_next_version(const sdm_table_entry *e, uint64_t *cursor, sdm_table_entry *out) {
  *out = *e;
  out->is_extended = false;
  out->others_size = 0;
  if (*cursor == 0) return ++*cursor && sdm_table_entry_is_kept(e);
  if (*cursor > e->others_size) return false;
  const uint8_t *p = e->others + *cursor - 1, *end = e->others + e->others_size;
  uint64_t value_field = sdm_table_get_varint(&p, end);
  out->partition = (uint32_t)sdm_table_get_varint(&p, end);
  out->offset = (int64_t)sdm_table_get_varint(&p, end);
  out->timestamp = (int64_t)sdm_table_get_varint(&p, end);
  out->deadline = (int64_t)sdm_table_get_varint(&p, end);
  if (value_field > (uint64_t)(end - p) + 1) return false;
  out->has_headers = true;
  out->value = p;
  out->value_size = (int32_t)value_field - 1;
  *cursor = (uint64_t)(p - e->others) + (value_field > 0 ? value_field : 1);
  return true;
}

static int encode(const sdm_table_entry *version, sdm_buf *out) {
  uint8_t head[5 * SDM_TABLE_VARINT_MAX];
  uint8_t *p = sdm_table_put_varint(head, (uint64_t)version->value_size + 1);
  p = sdm_table_put_varint(p, version->partition);
  p = sdm_table_put_varint(p, (uint64_t)version->offset);
  p = sdm_table_put_varint(p, (uint64_t)version->timestamp);
  p = sdm_table_put_varint(p, (uint64_t)version->deadline);
  int rc = sdm_buf_append(out, head, (size_t)(p - head));
  if (rc != 0 || version->value_size <= 0) return rc;
  return sdm_buf_append(out, version->value, (size_t)version->value_size);
}

static bool is_home(const sdm_table_file *f, const sdm_table_entry *version) {
  sdm_partitioning home = f->header.home;
  if (home.partitions <= 0) return false;
  int32_t partition = sdm_partition_of(home, version->key, (size_t)version->key_size);
  return (uint32_t)partition == version->partition;
}

bool sdm_table_may_have_forgotten(const sdm_table_file *f, const sdm_table_state *s,
                                  const sdm_table_entry *version) {
  return version->value_size >= 0 && version->timestamp < s->forgotten_ms && !is_home(f, version);
}

/* A new entry, from the versions that are offered to it. */
typedef struct merge {
  sdm_table_entry winner;
  sdm_buf others;
  int count, expired;
} merge;

static int offer(sdm_table_file *f, merge *m, const sdm_table_entry *version) {
  sdm_table_partition p;
  int rc = sdm_table_read_partition(f, version->partition, &p);
  if (rc != 0) return rc;
  if (version->offset < p.start || (version->value_size < 0 && version->offset <= p.purge_floor)) {
    m->expired++;
    return 0;
  }
  bool wins = m->count == 0 || sdm_version_beats(version, &m->winner);
  if (m->count++ > 0) rc = encode(wins ? &m->winner : version, &m->others);
  if (wins) m->winner = *version;
  return rc;
}

/* Without `added`, it changes nothing unless a version has expired. Returns 1 after a change. */
static int rebuild_entry(sdm_table_file *f, const sdm_table_entry *old,
                         const sdm_table_entry *added) {
  merge m = {.winner = added ? *added : *old};
  sdm_table_entry version;
  int rc = added ? offer(f, &m, added) : 0;
  for (uint64_t cursor = 0; rc == 0 && old && sdm_table_next_version(old, &cursor, &version);) {
    if (!added || version.partition != added->partition) rc = offer(f, &m, &version);
  }
  if (m.count == 0) m.winner.value_size = -1, m.winner.deadline = 0;
  m.winner.others = m.others.data;
  m.winner.others_size = m.others.size;
  m.winner.is_extended = m.count > 1 || (m.count == 1 && m.winner.value_size < 0);
  bool changes = added || m.expired > 0;
  sdm_table_place place;
  if (rc == 0 && changes) rc = sdm_table_locate(f, m.winner.key, (size_t)m.winner.key_size, &place);
  if (rc == 0 && changes) rc = sdm_table_insert(f, &m.winner, &place);
  if (rc == 0 && !added && changes) {
    bool is_same = m.count > 0 && m.winner.partition == old->partition;
    f->state.changes += !is_same && (old->value_size >= 0 || m.winner.value_size >= 0);
  }
  sdm_buf_free(&m.others);
  return rc == 0 ? changes : rc;
}

int sdm_table_add_version(sdm_table_file *f, const sdm_table_entry *version,
                          const sdm_table_place *place) {
  sdm_table_place found;
  bool is_tombstone = version->value_size<0, is_partitioned = f->header.partitions> 1;
  int rc;
  if (is_partitioned && sdm_table_may_have_forgotten(f, &f->state, version))
    return SDM_TABLE_FORGOT;
  if (!place || !sdm_table_place_is_current(f, place)) {
    if ((rc = sdm_table_locate(f, version->key, (size_t)version->key_size, &found)) != 0) return rc;
    place = &found;
  }
  const sdm_table_entry *old = is_partitioned ? sdm_table_kept_at(place) : NULL;
  bool is_alone = !old || (!old->is_extended && old->partition == version->partition);
  if (!is_alone || (is_tombstone && !is_home(f, version))) {
    rc = rebuild_entry(f, old, version);
    return rc == 1 ? 0 : rc;
  }
  rc = sdm_table_insert(f, version, place);
  if (rc == 0 && is_tombstone && version->timestamp > f->state.forgotten_ms) {
    f->state.forgotten_ms = version->timestamp;
  }
  return rc;
}

int sdm_table_drop_expired(sdm_table_file *f, const sdm_table_entry *e) {
  return rebuild_entry(f, e, NULL);
}
