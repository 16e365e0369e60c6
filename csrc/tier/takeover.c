/* The previous owner may be paused just before a deletion that it has announced (sweep.c). The new
** owner therefore shares only the segments that the previous one still lists, and has all objects
** of. It copies the others into its own directory. */
#include "tier/takeover.h"

#include "base/mem.h"
#include "log/segment_list.h"
#include "tier/history.h"
#include "tier/partition.h"
#include "tier/sweep.h"

#define COPY_NAME SDM_SCRATCH_PREFIX "tier"

typedef struct inheritance {
  sdm_tier_partition *p;
  sdm_writers writers;
  sdm_writer previous;
  sdm_manifest theirs;
  int64_t deleted_end; /* the previous owner has deleted the records before this offset */
  int64_t listed;      /* the writer whose objects `names` has, or -1 */
  sdm_names names;
  char dir[SDM_KEY_MAX];
} inheritance;

static int fetch_previous(inheritance *h) {
  sdm_tier_partition *p = h->p;
  const sdm_objects *o = &p->session->objects;
  char id[SDM_UUID_TEXT + 1], dir[SDM_KEY_MAX];
  int rc = sdm_writers_fetch(o, &h->writers);
  h->previous = sdm_writers_owner(&h->writers, p->session->record.owner);
  if (rc == 0)
    rc = sdm_tier_fetch_manifest(o, h->previous.id, p->topic, p->log->partition, &h->theirs);
  h->deleted_end = h->theirs.log_start;
  if (rc != 0) return rc == 1 || rc == SDM_CORRUPT ? 0 : rc;
  sdm_buf text = SDM_BUF_INIT;
  sdm_uuid_encode(&p->topic->id, id);
  sdm_writer_key(h->previous.id, SDM_TIER_TOPICS, dir);
  rc = sdm_object_get(o, dir, id, 1 << 20, &text);
  sdm_buf_free(&text);
  if (rc == SDM_NOT_FOUND) h->deleted_end = INT64_MAX;
  return rc == SDM_NOT_FOUND || rc == SDM_CORRUPT ? 0 : rc;
}

static int list_writer(inheritance *h, int64_t writer) {
  sdm_tier_partition *p = h->p;
  if (h->listed == writer) return 0;
  h->listed = writer;
  sdm_names_clear(&h->names);
  sdm_partition_key(writer, &p->topic->id, p->topic->name, p->log->partition, h->dir);
  int rc = sdm_object_list(&p->session->objects, h->dir, &h->names);
  sdm_names_sort(&h->names);
  return rc;
}

/* No owner deletes the objects of a restored store that came after it. */
static bool is_protected(const inheritance *h, const sdm_uploaded_segment *u) {
  for (size_t i = 0; i < h->writers.count; i++) {
    const sdm_writer *w = &h->writers.items[i];
    if (w->id == u->writer && !w->claims && w->epoch > h->previous.epoch) return true;
  }
  const sdm_uploaded_segment *theirs = sdm_manifest_find(&h->theirs, u->base_offset);
  return theirs && theirs->writer == u->writer;
}

/* Returns 1, 0 or an error. */
static int can_share(inheritance *h, const sdm_uploaded_segment *u) {
  int rc = list_writer(h, u->writer);
  if (rc != 0 || !is_protected(h, u)) return rc;
  rc = 1;
  for (int kind = 0; rc == 1 && kind < SDM_FILE_KINDS; kind++) {
    char *path = sdm_segment_path("", u->base_offset, (sdm_file_kind)kind, "");
    rc = path ? u->objects[kind].size < 0 || sdm_names_has(&h->names, path + 1) : sdm_no_memory();
    sdm_free(path);
  }
  return rc;
}

/* Returns SDM_NOT_FOUND if the object is missing or corrupt. */
static int copy_object(inheritance *h, const char *name, sdm_object_sum expected) {
  const sdm_objects *o = &h->p->session->objects;
  sdm_env *env = &h->p->session->store->env;
  sdm_object_sum sum;
  sdm_file *f = NULL;
  int rc = sdm_fs_open_in(env->fs, env->root, COPY_NAME,
                          SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_FRESH, &f);
  if (rc == 0) {
    rc = env->fs->unlink(env->fs, f->path);
    if (rc == 0) rc = sdm_object_download(o, h->dir, name, f, &sum);
    if (rc == 0 && (sum.size != expected.size || sum.crc != expected.crc)) rc = SDM_NOT_FOUND;
    if (rc == 0) rc = sdm_object_upload(o, h->p->dir, name, f, &sum);
    env->fs->close(f);
  }
  return rc;
}

/* A segment can be read without its other files. */
static int copy_segment(inheritance *h, sdm_uploaded_segment *u) {
  int rc = 0;
  for (int kind = 0; rc == 0 && kind < SDM_FILE_KINDS; kind++) {
    if (u->objects[kind].size < 0) continue;
    char *path = sdm_segment_path("", u->base_offset, (sdm_file_kind)kind, "");
    rc = path ? copy_object(h, path + 1, u->objects[kind]) : sdm_no_memory();
    sdm_free(path);
    if (rc != SDM_NOT_FOUND || kind == SDM_FILE_LOG) continue;
    u->objects[kind] = (sdm_object_sum){.size = -1};
    rc = 0;
  }
  if (rc == 0) u->writer = sdm_tier_writer(&h->p->session->record);
  return rc;
}

static int rescue(inheritance *h, sdm_uploaded_segment *u) {
  sdm_tier_partition *p = h->p;
  ptrdiff_t i = sdm_segments_floor(p->segments, p->count, u->base_offset);
  if (i < 0 || (size_t)i + 1 == p->count || p->segments[i]->base_offset != u->base_offset ||
      sdm_segment_is_remote(p->segments[i])) {
    return copy_segment(h, u);
  }
  int rc = sdm_tier_upload_again(p, (size_t)i, u);
  return rc == 0 ? copy_segment(h, u) : rc < 0 ? rc : 0;
}

/* A gap belongs to the segment before it, so only a log start after the gap drops the segment. */
static int64_t end_of(const sdm_tier_partition *p, const sdm_uploaded_segment *u) {
  ptrdiff_t i = sdm_segments_floor(p->segments, p->count, u->base_offset);
  bool is_listed = i >= 0 && (size_t)i + 1 < p->count;
  return is_listed ? p->segments[i + 1]->base_offset : u->next_offset;
}

/* A segment that is missing for another reason stays listed, so that reads and verify report it. */
static int inherit(inheritance *h) {
  sdm_tier_partition *p = h->p;
  sdm_claim_report *report = &p->session->claim;
  int64_t start = sdm_log_start(p->log), new_start = start, records = 0;
  int rc = fetch_previous(h);
  for (size_t i = 0; rc >= 0 && i < p->manifest.count; i++) {
    sdm_uploaded_segment *u = &p->manifest.segments[i];
    if (u->next_offset > start) records += u->records;
    if (end_of(p, u) <= start || (rc = can_share(h, u)) != 0) continue;
    if ((rc = rescue(h, u)) != SDM_NOT_FOUND) continue;
    rc = 0;
    if (u->next_offset > start && u->next_offset > h->deleted_end) {
      report->missing++;
    } else {
      new_start = end_of(p, u);
      report->discarded += records;
      records = 0;
    }
  }
  if (rc < 0 || new_start == start) return rc < 0 ? rc : 0;
  rc = sdm_tier_authorize(p->session, SDM_TIER_UPDATE); /* A later owner may have moved them. */
  return rc == 0 ? sdm_log_delete_records(p->log, new_start, p->session->now, &(int64_t){0}) : rc;
}

/* The store must know every directory that has its segments, to delete them there one day. */
static int note_writers(sdm_tier_partition *p) {
  sdm_tier_record *r = &p->session->record;
  size_t known = r->replaced.count;
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < p->manifest.count; i++) {
    rc = sdm_tier_ids_add(&r->replaced, p->manifest.segments[i].writer);
  }
  return rc == 0 && r->replaced.count > known ? sdm_tier_save_record(p->session) : rc;
}

static int take_partition(sdm_tier_session *t, const sdm_topic_entry *e, sdm_log *l) {
  sdm_tier_partition p;
  inheritance h = {.p = &p, .listed = -1};
  int rc = sdm_tier_partition_open(&p, t, e, l);
  if (rc == 0 && t->record.role == SDM_ROLE_OWNER && p.manifest.owner != t->record.owner &&
      p.manifest.count > 0 && (rc = note_writers(&p)) == 0) {
    rc = inherit(&h);
  }
  if (rc == 0) rc = sdm_tier_publish_topic(t, e);
  if (rc == 0) rc = sdm_tier_publish_manifest(&p);
  if (rc == 0) rc = sdm_tier_reload_segments(l);
  sdm_tier_partition_close(&p);
  sdm_writers_free(&h.writers);
  sdm_manifest_free(&h.theirs);
  sdm_names_clear(&h.names);
  return rc;
}

/* The marker fences a writer that does not read the list of writers (FORMAT.md). */
int sdm_tier_take_over(sdm_tier_session *t) {
  sdm_tier_record *r = &t->record;
  int rc = sdm_tier_authorize(t, SDM_TIER_UPDATE);
  if (rc == 0 && r->role == SDM_ROLE_OWNER) rc = sdm_tier_marker_put(&t->objects, r);
  if (rc == 0) rc = sdm_tier_each_partition(t, take_partition);
  if (rc == 0) rc = sdm_writer_set_ready(&t->objects, r->epoch, r->owner);
  if (rc == 0) rc = sdm_tier_authorize(t, SDM_TIER_UPDATE);
  if (rc == 0) rc = sdm_tier_sweep_descriptions(t);
  if (rc != 0) return sdm_tier_explain_by_claim(t, rc);
  r->taking_over = false;
  return sdm_tier_save_record(t);
}
