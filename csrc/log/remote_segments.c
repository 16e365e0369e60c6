#include "log/remote_segments.h"

#include "base/mem.h"
#include "segment/remote_segment.h"

/* A standalone partition directory knows its tier only from the manifest. */
static int connect(sdm_log *l, const sdm_manifest *m) {
  char url[SDM_URL_MAX + 1];
  if (!l->remote && !(l->remote = sdm_remote_new(l->fs))) return sdm_no_memory();
  return sdm_remote_url(l->remote, url) ? 0 : sdm_remote_set(l->remote, SDM_REMOTE_URL, m->url);
}

/* `known` walks the log's present list, whose remote segments are reused. */
static int remote_segment(sdm_log *l, const sdm_manifest *m, const sdm_uploaded_segment *u,
                          size_t *known, sdm_segment **out) {
  while (*known < l->count && l->segments[*known]->base_offset < u->base_offset) ++*known;
  sdm_segment *s = *known < l->count ? l->segments[*known] : NULL;
  if (!s || !sdm_remote_segment_is(s, u)) return sdm_remote_segment_new(l->remote, m, u, out);
  *out = sdm_segment_ref(s);
  return 0;
}

static int merge(sdm_log *l, const sdm_manifest *m, sdm_segment **local, size_t local_count,
                 sdm_segment **out, size_t *count) {
  size_t next = 0, known = 0;
  int64_t start = sdm_log_start(l);
  for (size_t i = 0; i < local_count; i++) {
    int64_t base = local[i]->base_offset;
    if (local[i]->inode == 0 && i + 1 < local_count && sdm_manifest_find(m, base))
      continue; /* lost */
    for (; next < m->count && m->segments[next].base_offset <= base; next++) {
      const sdm_uploaded_segment *u = &m->segments[next];
      bool deleted = base <= start || (next + 1 < m->count && u[1].base_offset <= start);
      if (u->base_offset == base || deleted) continue;
      int rc = remote_segment(l, m, u, &known, &out[*count]);
      if (rc != 0) return rc;
      ++*count;
    }
    out[(*count)++] = sdm_segment_ref(local[i]);
  }
  return 0;
}

/* The manifest is read after the directory, so it has every segment that was evicted before. */
int sdm_log_add_remote_segments(sdm_log *l, const sdm_names *names, sdm_segment ***segments,
                                size_t *count, size_t *capacity) {
  sdm_manifest m;
  if (!sdm_names_has(names, SDM_TIERED_NAME)) return 0;
  int rc = sdm_manifest_read(l->fs, l->dir, &m);
  if (rc != 1) return rc;
  size_t local_count = *count, room = local_count + m.count + 1;
  /* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
  sdm_segment **local = *segments, **merged = sdm_calloc(room, sizeof *merged);
  rc = merged ? connect(l, &m) : sdm_no_memory();
  if (merged) {
    *segments = merged;
    *count = 0;
    *capacity = room;
    if (rc == 0) rc = merge(l, &m, local, local_count, merged, count);
    for (size_t i = 0; i < local_count; i++) sdm_segment_unref(local[i]);
    sdm_free(local);
  }
  sdm_manifest_free(&m);
  return rc;
}

bool sdm_log_starts_remote(sdm_log *l) {
  sdm_mutex_lock(&l->lock);
  bool remote = l->count > 0 && sdm_segment_is_remote(l->segments[0]);
  sdm_mutex_unlock(&l->lock);
  return remote;
}

int sdm_log_uploaded_range(sdm_log *l, int64_t *start, int64_t *end) {
  sdm_manifest m;
  int rc = sdm_manifest_read(l->fs, l->dir, &m);
  *start = m.count > 0 ? m.segments[0].base_offset : INT64_MAX;
  if (*start < m.log_start) *start = m.log_start;
  *end = sdm_manifest_end(&m);
  sdm_manifest_free(&m);
  return rc < 0 ? rc : 0;
}

int sdm_log_fetch_end(sdm_log *l, int64_t offset, int rc) {
  bool failed = sdm_fetch_failed();
  rc = sdm_fetch_end(rc);
  if (!failed || rc == SDM_WOULD_BLOCK) return rc;
  int gone = sdm_log_check(l);
  if (gone < 0) return gone;
  if (offset < sdm_log_start(l)) {
    return sdm_fail(SDM_OFFSET_OUT_OF_RANGE, "%s: offset %lld was deleted during the read", l->dir,
                    (long long)offset);
  }
  if (l->writable) l->control->counters.remote_fetch_errors++;
  return rc;
}
