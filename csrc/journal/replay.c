#include "journal/replay.h"

#include "base/mem.h"
#include "catalog/creation_intent.h"
#include "log/journal/page.h"
#include "log/offsets.h"

typedef sdm_replay_partition partition;
typedef sdm_replay replay;

static int corrupt(const replay *r, size_t position) {
  return sdm_fail(SDM_CORRUPT,
                  "%s/" SDM_JOURNAL_NAME " is corrupt at position %zu, and nothing was changed; "
                  "restore a backup, or remove that file and accept that the last transactions "
                  "before the power failure may be lost or incomplete",
                  r->store->env.root, position);
}

/* ---- reading ---- */

static int take_marks(replay *r, size_t position, size_t end) {
  for (size_t at = position + SDM_JOURNAL_RECORD; at < end; at += SDM_JOURNAL_MARK) {
    if (end - at < SDM_JOURNAL_MARK) return corrupt(r, position);
    sdm_journal_mark mark = sdm_journal_mark_decode(r->file + at);
    if (mark.slot >= SDM_JOURNAL_SLOTS || mark.position < 0 || mark.segment_base < 0 ||
        mark.end < mark.segment_base) {
      return corrupt(r, position);
    }
    partition *p = &r->slots[mark.slot];
    if (p->is_marked && p->mark.end > mark.end) continue;
    const sdm_topic_entry *topic = sdm_topics_find_id(&r->store->topics, &mark.topic_id);
    bool is_live = topic && topic->state == SDM_TOPIC_LIVE;
    *p = (partition){true, is_live ? topic : NULL, mark, mark.end, SDM_BUF_INIT};
  }
  return 0;
}

/* The disk may have written later records before an earlier one. That is a torn tail, unless one
** of them says that the earlier one was synced. */
static int check_tail(const replay *r, size_t end) {
  sdm_journal_record record;
  for (size_t at = end + 1; at < r->size;) {
    bool is_intact = sdm_journal_record_decode(r->file, r->size, r->seed, at, &record);
    if (is_intact && record.synced > (int64_t)end) return corrupt(r, end);
    at += is_intact ? record.size : 1;
  }
  return 0;
}

/* A partition's recovery point never passes its durable mark. */
static int check_marks(const replay *r) {
  for (size_t i = 0; i < SDM_JOURNAL_SLOTS; i++) {
    const partition *p = &r->slots[i];
    if (p->topic && sdm_offsets_hint(&r->store->env, SDM_RECOVERY_CHECKPOINT, p->topic->name,
                                     p->mark.partition) > p->mark.end) {
      return corrupt(r, r->size);
    }
  }
  return 0;
}

static int read_marks(replay *r) {
  sdm_journal_record record;
  size_t at = SDM_JOURNAL_HEADER;
  int rc = 0;
  for (; rc == 0 && sdm_journal_record_decode(r->file, r->size, r->seed, at, &record);
       at += record.size) {
    if (record.type == SDM_JOURNAL_COMMIT) r->decided++;
    if (record.type == SDM_JOURNAL_MARKS) rc = take_marks(r, at, at + record.size);
  }
  if (rc == 0) rc = at == SDM_JOURNAL_HEADER ? corrupt(r, at) : check_tail(r, at);
  r->size = at;
  return rc == 0 ? check_marks(r) : rc;
}

/* Returns 1 if the commit continues all its partitions, 0 if not, or an error. */
static int visit_commit(replay *r, size_t position, size_t end, bool redoes) {
  sdm_journal_part part;
  for (size_t at = position + SDM_JOURNAL_RECORD; at < end; at += part.size) {
    if (end - at < SDM_JOURNAL_PART) return corrupt(r, position);
    part = sdm_journal_part_decode(r->file + at);
    at += SDM_JOURNAL_PART;
    if (part.slot >= SDM_JOURNAL_SLOTS || !r->slots[part.slot].is_marked || part.size > end - at ||
        part.count < 0 || part.first < 0 || part.first > INT64_MAX - part.count) {
      return corrupt(r, position);
    }
    partition *p = &r->slots[part.slot];
    if (!p->topic || part.first + part.count <= p->end) continue;
    if (part.first != p->end) return part.first > p->end ? 0 : corrupt(r, position);
    if (!redoes) continue;
    if (sdm_buf_append(&p->batches, r->file + at, part.size) < 0) return SDM_NO_MEMORY;
    p->end += part.count;
  }
  return 1;
}

static int read_commits(replay *r) {
  sdm_journal_record record;
  int rc = 1;
  for (size_t at = SDM_JOURNAL_HEADER;
       rc == 1 && sdm_journal_record_decode(r->file, r->size, r->seed, at, &record);
       at += record.size) {
    if (record.type != SDM_JOURNAL_COMMIT) continue;
    rc = visit_commit(r, at, at + record.size, false);
    if (rc == 1) rc = visit_commit(r, at, at + record.size, true);
  }
  r->is_complete = rc == 1;
  return rc < 0 ? rc : 0;
}

int sdm_replay_read(sdm_store *s, const sdm_buf *file, sdm_replay *r) {
  sdm_journal_header header;
  *r = (replay){.store = s, .file = file->data, .size = file->size};
  if (!sdm_journal_header_decode(file->data, file->size, &header)) return corrupt(r, 0);
  r->seed = header.seed;
  r->decided = header.decided;
  if (!(r->slots = sdm_calloc(SDM_JOURNAL_SLOTS, sizeof *r->slots))) return sdm_no_memory();
  int rc = read_marks(r);
  return rc == 0 ? read_commits(r) : rc;
}

void sdm_replay_free(sdm_replay *r) {
  for (size_t i = 0; r->slots && i < SDM_JOURNAL_SLOTS; i++) sdm_buf_free(&r->slots[i].batches);
  sdm_free(r->slots);
  r->slots = NULL;
}

/* ---- one partition ---- */

/* Recovery rebuilds them. No flush has synced these, and they may describe a longer file. */
static int remove_indexes(sdm_fs *fs, const char *dir, int64_t base) {
  int rc = sdm_segment_path_unlink(fs, dir, base, SDM_FILE_INDEX, "");
  return rc == 0 ? sdm_segment_path_unlink(fs, dir, base, SDM_FILE_TIMEINDEX, "") : rc;
}

/* Cuts a segment at `position`, and puts the batches there. It is created only for those. */
static int rewrite_tail(sdm_fs *fs, const char *dir, int64_t base, int64_t position,
                        const sdm_buf *batches) {
  sdm_file *f = NULL;
  sdm_file_info info = {0};
  int flags = SDM_OPEN_WRITE | (batches->size > 0 ? SDM_OPEN_CREATE : 0);
  int rc = sdm_segment_path_open(fs, dir, base, SDM_FILE_LOG, "", flags, &f);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  /* The digest may vouch for more than the disk has. */
  rc = sdm_segment_path_unlink(fs, dir, base, SDM_FILE_DIGEST, "");
  if (rc == 0) rc = fs->sync_dir(fs, dir, NULL);
  if (rc == 0) rc = fs->info(f, &info);
  if (rc == 0 && info.size > position) rc = fs->truncate(f, position);
  if (rc == 0 && batches->size > 0) rc = fs->write(f, batches->data, batches->size, position);
  if (rc == 0) rc = fs->sync(f);
  fs->close(f);
  return rc;
}

/* Returns whether a segment begins at the mark. */
static int remove_later_segments(sdm_fs *fs, const char *dir, const sdm_journal_mark *mark) {
  sdm_names names = {0};
  bool has_next = false;
  int rc = fs->list(fs, dir, &names);
  for (size_t i = names.count; rc == 0 && i-- > 0;) {
    int64_t base;
    sdm_file_kind kind;
    if (!sdm_segment_name_has_suffix(names.items[i], "", &base, &kind)) continue;
    has_next = has_next || (base == mark->end && kind == SDM_FILE_LOG);
    if (base > mark->end) rc = sdm_segment_path_unlink(fs, dir, base, kind, "");
  }
  sdm_names_clear(&names);
  return rc < 0 ? rc : has_next;
}

/* The append buffer on the disk may hold a part of a commit. */
static int drop_append_buffer(sdm_fs *fs, const char *dir) {
  sdm_file *f;
  int rc = sdm_fs_open_in(fs, dir, SDM_CONTROL_NAME, SDM_OPEN_WRITE, &f);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  for (size_t i = 0; rc == 0 && i < 2; i++) {
    size_t at =
        offsetof(sdm_control, slots) + i * sizeof(sdm_end) + offsetof(sdm_end, staged_count);
    rc = fs->write(f, &(uint64_t){0}, sizeof(uint64_t), (int64_t)at); /* and staged_bytes */
  }
  if (rc == 0) rc = fs->sync(f);
  fs->close(f);
  return rc;
}

/* The marked segment may have been compacted if another begins at the mark, so it is left alone
** then. For the same reason the batches go to a segment of their own. */
static int restore_in(sdm_fs *fs, const char *dir, const partition *p) {
  const sdm_journal_mark *mark = &p->mark;
  int rc = drop_append_buffer(fs, dir);
  if (rc == 0) rc = remove_indexes(fs, dir, mark->segment_base);
  if (rc == 0) rc = remove_indexes(fs, dir, mark->end);
  if (rc == 0) rc = remove_later_segments(fs, dir, mark);
  if (rc == 0 && mark->segment_base != mark->end) {
    rc = rewrite_tail(fs, dir, mark->segment_base, mark->position, &(sdm_buf){0});
  }
  if (rc >= 0) rc = rewrite_tail(fs, dir, mark->end, 0, &p->batches);
  return rc == 0 ? fs->sync_dir(fs, dir, NULL) : rc;
}

static int restore(const replay *r, const partition *p) {
  const sdm_env *env = &r->store->env;
  char *dir = sdm_format("%s/%s-%d", env->root, p->topic->name, p->mark.partition);
  int rc = dir ? sdm_folder_check_id(env->fs, dir, &p->mark.topic_id) : sdm_no_memory();
  if (rc == SDM_NOT_FOUND && p->end == 0) rc = sdm_folder_check_unused(env->fs, dir);
  if (rc == 0) rc = restore_in(env->fs, dir, p);
  sdm_free(dir);
  if (rc == 0) return 0;
  return sdm_fail_within(rc == SDM_NOT_FOUND ? SDM_IO : rc,
                         "cannot redo the transactions of %s-%d: ", p->topic->name,
                         p->mark.partition);
}

int sdm_replay_apply(const sdm_replay *r) {
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < SDM_JOURNAL_SLOTS; i++) {
    if (r->slots[i].topic) rc = restore(r, &r->slots[i]);
  }
  return rc;
}
