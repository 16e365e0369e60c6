#include "store/snapshot/snapshot_erase.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "journal/journal.h"
#include "store/key_removals.h"
#include "store/snapshot/snapshot.h"
#include "store/snapshot/snapshot_file.h"
#include "store/table/erase.h"

/* As `checked`, this is below every purge floor, so no table resumes from the snapshot. */
enum { ERASED = -2 };
enum { GRACE_MIN_MS = 86400000 };

typedef struct candidate {
  sdm_topic *topic;
  char name[SDM_SNAPSHOT_NAME_MAX + 1];
  char *path;
  sdm_file_info info;
  int64_t now;
  bool force;
  bool has_removed_keys; /* The topic has lost keys since the snapshot was written. */
} candidate;

/* Returns 1 if the snapshot may hold a value that the partition no longer has. */
static int is_stale_in(const candidate *c, int32_t partition, sdm_snapshot_place place) {
  sdm_log *l;
  sdm_log_bounds log;
  if (place.position < 0 || place.checked == ERASED) return 0;
  if (c->force || c->has_removed_keys) return 1;
  int rc = sdm_topic_log(c->topic, partition, c->now, &l);
  if (rc == 0) rc = sdm_log_get_bounds(l, &log);
  if (rc != 0) return rc == SDM_UNKNOWN_PARTITION ? 1 : rc;
  if (place.start != log.log_start_offset || place.checked <= log.purge_floor) return 1;
  /* A tombstone that a newer record supersedes does not raise the purge floor. Such a snapshot is
  ** still usable, so its table gets some time to replace it. */
  int64_t age = sdm_sub_sat(c->now, c->info.modified_ms);
  return place.position < log.rewritten_end && age > GRACE_MIN_MS &&
         age > c->topic->config.delete_retention_ms;
}

static int read_head(sdm_file *f, int64_t file_size, sdm_buf *bytes, sdm_snapshot_head *out) {
  uint8_t fixed[SDM_SNAPSHOT_FIXED];
  uint64_t size = 0, count;
  size_t got = 0;
  int rc = f->fs->read(f, fixed, sizeof fixed, 0, &got);
  if (rc == 0) rc = sdm_snapshot_head_peek(fixed, got, &size, &count);
  if (rc == 0 && size > (uint64_t)file_size) rc = sdm_fail(SDM_CORRUPT, "%s is truncated", f->path);
  if (rc == 0) rc = sdm_buf_reserve(bytes, size);
  if (rc == 0) rc = f->fs->read(f, bytes->data, size, 0, &got);
  return rc == 0 ? sdm_snapshot_head_decode(bytes->data, got, out) : rc;
}

/* The schema begins with the topic's count of key removals, unless that was 0 (table/FORMAT.md). */
static int compare_removals(candidate *c, const sdm_snapshot_head *head) {
  int64_t count = sdm_topic_key_removals(c->topic, c->now);
  if (count <= 0) return (int)count;
  char line[48];
  size_t size = (size_t)snprintf(line, sizeof line, "removals %lld\n", (long long)count);
  c->has_removed_keys = head->schema_size < size || memcmp(head->schema, line, size) != 0;
  return 0;
}

/* Reads only the header, since this runs at every retention check. */
static int is_stale(candidate *c, sdm_file *f) {
  sdm_buf bytes = SDM_BUF_INIT;
  sdm_snapshot_head head = {0};
  int rc = f->fs->info(f, &c->info);
  if (rc == 0 && c->info.modified_ms > c->now) rc = f->fs->set_modified(f, c->now);
  if (rc == 0) rc = read_head(f, c->info.size, &bytes, &head);
  if (rc == 0) rc = compare_removals(c, &head);
  for (uint32_t p = 0; rc == 0 && p < head.partitions; p++) {
    rc = is_stale_in(c, (int32_t)p, sdm_snapshot_place_at(&head, p));
  }
  sdm_buf_free(&bytes);
  return rc;
}

static int copy_keys(sdm_snapshot *from, sdm_snapshot_writer *to) {
  sdm_buf entry = SDM_BUF_INIT;
  sdm_snapshot_entry e;
  uint64_t cursor = 0, slot;
  int rc = 0;
  while (rc == 0 && (rc = sdm_snapshot_next(from, &cursor, &e, &slot)) == 1) {
    sdm_buf_clear(&entry);
    rc = sdm_snapshot_entry_begin(&entry, e.partition, e.key, e.key_size);
    if (rc == 0) rc = sdm_saved_put(&entry, SDM_SAVED_FALSE);
    if (rc == 0) rc = sdm_snapshot_add(to, entry.data, entry.size);
  }
  sdm_buf_free(&entry);
  return rc;
}

static int check_not_replaced(const candidate *c) {
  sdm_fs *fs = c->topic->store->env.fs;
  sdm_file_info info;
  int rc = fs->path_info(fs, c->path, &info);
  return rc < 0 || info.inode == c->info.inode ? rc : SDM_BUSY;
}

static int rewrite_without_values(const candidate *c, sdm_snapshot *old) {
  const sdm_snapshot_head *head = sdm_snapshot_head_of(old);
  sdm_snapshot_writer *w = NULL;
  sdm_snapshot_place *places = sdm_calloc(head->partitions, sizeof *places);
  if (!places) return sdm_no_memory();
  for (uint32_t p = 0; p < head->partitions; p++) {
    places[p] = sdm_snapshot_place_at(head, p);
    places[p].checked = ERASED;
  }
  int rc = sdm_snapshot_begin(c->topic, c->name, head, places, &w);
  if (rc == 0) rc = check_not_replaced(c); /* From here on the writer's lock prevents it. */
  if (rc == 0) rc = copy_keys(old, w);
  if (rc == 0) rc = sdm_snapshot_commit(w, c->topic, c->now, &(int64_t){0});
  sdm_snapshot_writer_free(w);
  sdm_free(places);
  return rc;
}

/* Starting a snapshot and abandoning it removes the temporary file of a crashed writer. */
static int discard(const candidate *c, bool finished_too) {
  sdm_fs *fs = c->topic->store->env.fs;
  sdm_snapshot_writer *w = NULL;
  int rc = sdm_snapshot_begin(c->topic, c->name, &(sdm_snapshot_head){.schema = ""}, NULL, &w);
  if (rc == 0 && finished_too && check_not_replaced(c) == 0) rc = fs->unlink(fs, c->path);
  sdm_snapshot_writer_free(w);
  return rc;
}

static int erase_if_stale(candidate *c) {
  sdm_fs *fs = c->topic->store->env.fs;
  sdm_snapshot *old = NULL;
  sdm_file *f;
  int rc = fs->open(fs, c->path, SDM_OPEN_WRITE, &f);
  if (rc < 0) return rc;
  rc = is_stale(c, f);
  if (rc == 1) rc = sdm_snapshot_open(c->topic, c->name, &old);
  if (rc == SDM_CORRUPT) rc = discard(c, true);
  if (old) rc = rewrite_without_values(c, old);
  sdm_snapshot_free(old);
  fs->close(f);
  return rc;
}

static int visit_shared(sdm_store *s, const char *name, int64_t now) {
  sdm_topic *topic = NULL;
  int rc = sdm_topic_open_with(s, name, NULL, NULL, now, &topic);
  if (rc == 0) rc = sdm_table_erase(topic, false, now);
  sdm_topic_release(topic);
  return rc == SDM_UNKNOWN_TOPIC ? 0 : rc;
}

/* `rest` follows the topic id in the file's name: an optional -NAME, then an optional .tmp. */
static int visit(sdm_store *s, const char *topic, const char *rest, int64_t now, bool force) {
  candidate c = {.now = now, .force = force};
  if (strstr(rest, SDM_TABLE_SUFFIX)) return visit_shared(s, topic, now);
  if (*rest == '-') rest++;
  size_t size = strcspn(rest, ".");
  bool unfinished = strcmp(rest + size, ".tmp") == 0;
  if (size > SDM_SNAPSHOT_NAME_MAX || (rest[size] && !unfinished)) return 0;
  memcpy(c.name, rest, size);
  int rc = sdm_topic_open_with(s, topic, NULL, NULL, now, &c.topic);
  if (rc == 0) {
    c.path = sdm_snapshot_path(c.topic, c.name, "");
    rc = !c.path ? sdm_no_memory() : unfinished ? discard(&c, false) : erase_if_stale(&c);
  }
  sdm_free(c.path);
  sdm_topic_release(c.topic);
  if (force && rc == SDM_BUSY) return sdm_fail(rc, "a table is writing its snapshot; try again");
  return rc == SDM_BUSY || rc == SDM_NOT_FOUND || rc == SDM_UNKNOWN_TOPIC ? 0 : rc;
}

/* With `only`, erases all snapshots of that topic instead of the stale ones of every topic. */
static int visit_all(sdm_store *s, const char *only, int64_t now) {
  sdm_names names = {0};
  sdm_failure first = {0};
  char topic[SDM_TOPIC_NAME_MAX + 1];
  sdm_failure_note(&first, s->env.fs->list(s->env.fs, s->env.root, &names));
  for (size_t i = 0; i < names.count; i++) {
    const char *id = sdm_snapshot_topic_id(names.items[i]);
    if (id && sdm_snapshot_find_topic(s, id, topic) && (!only || strcmp(topic, only) == 0)) {
      sdm_failure_note(&first, visit(s, topic, id + SDM_UUID_TEXT, now, only != NULL));
    }
  }
  sdm_names_clear(&names);
  return sdm_failure_tell(&first);
}

int sdm_snapshots_erase_stale(sdm_store *s, int64_t now) { return visit_all(s, NULL, now); }

int sdm_snapshots_erase(sdm_topic *t, int64_t now) {
  int rc = sdm_journal_maintain(t->store, SDM_TRIM_NOW);
  return rc < 0 ? rc : visit_all(t->store, t->entry.name, now);
}
