#include "inspect/status.h"

#include <string.h>

#include "catalog/store.h"
#include "os/disk.h"
#include "os/page_layout.h"

static bool read_page(sdm_fs *fs, const char *directory, void *page, size_t size) {
  sdm_file *f;
  size_t got = 0;
  if (sdm_fs_open_in(fs, directory, SDM_CONTROL_NAME, SDM_OPEN_READ, &f) < 0) return false;
  int rc = fs->read(f, page, size, 0, &got);
  fs->close(f);
  return rc == 0 && got == size;
}

static bool is_live(sdm_store *s, int64_t ticket) {
  sdm_fs *fs = s->env.fs;
  sdm_file *f;
  if (ticket <= 0 || sdm_fs_open_in(fs, s->env.root, SDM_LOCK_NAME, SDM_OPEN_READ, &f) < 0)
    return false;
  bool live = fs->probe_lock(f, ticket, 1) == SDM_LOCK_EXCLUSIVE;
  fs->close(f);
  return live;
}

int sdm_store_get_status(sdm_store *s, sdm_store_status *out) {
  sdm_store_control page;
  int rc = sdm_store_check(s);
  if (rc < 0) return rc;
  *out = (sdm_store_status){.maintained = s->background != NULL};
  if (read_page(s->env.fs, s->env.root, &page, sizeof page) &&
      memcmp(page.magic, SDM_STORE_PAGE_MAGIC, sizeof page.magic) == 0 &&
      !sdm_layout_is_foreign(&page.checkpoint_lock)) {
    out->maintained = out->maintained || is_live(s, (int64_t)page.leader);
    out->maintained_ms = page.retained_ms;
  }
  return sdm_disk_space(s->env.fs, s->env.root, &out->free_bytes, &out->total_bytes);
}

sdm_log_status sdm_log_get_status(sdm_log *l) {
  sdm_log_status status = {.cleaned_ms = -1};
  sdm_control leftover, *c = l->control;
  if (!c) {
    c = &leftover;
    if (!read_page(l->fs, l->dir, c, sizeof *c) || !sdm_control_valid(c, c->boot_id)) return status;
  }
  status.uncleanable = c->uncleanable ? c->uncleanable : c->counters.clean_error;
  status.retention_failed = c->retention_failed ? c->retention_failed : c->counters.retention_error;
  status.cleaned_ms = c->cleaned_ms;
  status.corrupt_batches = c->corrupt_batches;
  status.keyless_dropped = c->keyless_dropped;
  sdm_log_get_counters(l, &status.counters);
  return status;
}

int sdm_log_evicted_size(sdm_log *l, int64_t *out) {
  sdm_segment **segments;
  size_t count;
  int rc = sdm_log_segment_refs(l, INT64_MAX, &segments, &count);
  if (rc != 0) return rc;
  *out = 0;
  for (size_t i = 0; i < count; i++) {
    if (sdm_segment_is_remote(segments[i])) *out += segments[i]->size;
  }
  sdm_segments_unref(segments, count);
  return 0;
}
