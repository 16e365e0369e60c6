#include <string.h>

#include "base/mem.h"
#include "log/write/deferred.h"
#include "log/write/write.h"
#include "tier/partition.h"

static int upload_file(sdm_tier_partition *p, const sdm_segment *s, sdm_file_kind kind,
                       sdm_object_sum *out) {
  sdm_file *f = NULL;
  char *path = sdm_segment_path(s->dir, s->base_offset, kind, "");
  if (!path) return sdm_no_memory();
  *out = (sdm_object_sum){.size = -1};
  int rc = s->fs->open(s->fs, path, SDM_OPEN_READ, &f);
  if (rc == 0) {
    rc = sdm_object_upload(&p->session->objects, p->dir, strrchr(path, '/') + 1, f, out);
    s->fs->close(f);
  } else if (rc == SDM_NOT_FOUND && kind != SDM_FILE_LOG) {
    rc = 0;
  }
  sdm_free(path);
  return rc;
}

/* Returns 1 if the log still has this very segment, 0 if not, or an error. */
static int is_listed(sdm_log *l, const sdm_segment *s) {
  sdm_segment *found = NULL;
  int rc = sdm_log_lock_settled(l);
  if (rc != 0) return rc;
  sdm_log_unlock(l);
  rc = sdm_log_find(l, s->base_offset, &found, &(int64_t){0});
  if (rc == 0) rc = found && found->base_offset == s->base_offset && found->inode == s->inode;
  sdm_segment_unref(found);
  return rc;
}

/* The flush keeps a power failure from leaving the local log behind the tier. */
int sdm_tier_upload(sdm_tier_partition *p, size_t i, sdm_uploaded_segment *out) {
  sdm_log *l = p->log;
  sdm_segment *s = p->segments[i];
  sdm_failure failure = {0};
  *out = (sdm_uploaded_segment){s->base_offset, p->segments[i + 1]->base_offset,
                                .modified_ms = s->modified_ms, .inode = (int64_t)s->inode,
                                .writer = sdm_tier_writer(&p->session->record)};
  int rc = 1;
  while (rc == 1 && l->control->undigested <= s->base_offset) rc = sdm_log_finish_segment(l);
  if (rc >= 0) rc = sdm_log_flush_closed(l, out->next_offset);
  if (rc == 0) rc = sdm_log_count_segment(l, s, &out->records, &out->last_tombstone);
  if (rc == 0) rc = sdm_log_max_timestamp(l, s, &out->max_timestamp);
  if (rc == 0) rc = sdm_log_first_timestamp(l, s, &out->first_timestamp);
  if (out->first_timestamp < -1) out->first_timestamp = -1;
  for (int kind = 0; rc == 0 && kind < SDM_FILE_KINDS; kind++) {
    rc = upload_file(p, s, (sdm_file_kind)kind, &out->objects[kind]);
  }
  sdm_segment_rest(s);
  if (rc == 0) l->control->counters.remote_copied_bytes += (uint64_t)s->size;
  sdm_failure_note(&failure, rc);
  int listed = is_listed(l, s);
  return listed != 1 || rc == 0 ? listed : sdm_failure_tell(&failure);
}

int sdm_tier_upload_again(sdm_tier_partition *p, size_t i, sdm_uploaded_segment *u) {
  sdm_uploaded_segment again;
  int rc = sdm_tier_upload(p, i, &again);
  again.next_offset = u->next_offset;
  if (rc == 1) *u = again;
  return rc;
}

int sdm_tier_verify(sdm_tier_partition *p, const sdm_uploaded_segment *u) {
  char dir[SDM_KEY_MAX];
  int rc = 0;
  sdm_partition_key(u->writer, &p->topic->id, p->topic->name, p->log->partition, dir);
  for (int kind = 0; rc == 0 && kind < SDM_FILE_KINDS; kind++) {
    if (u->objects[kind].size < 0) continue;
    char *path = sdm_segment_path(p->log->dir, u->base_offset, (sdm_file_kind)kind, "");
    rc = path ? sdm_object_confirm(&p->session->objects, dir, strrchr(path, '/') + 1,
                                   u->objects[kind], p->log->fs, path)
              : sdm_no_memory();
    sdm_free(path);
  }
  return rc;
}
