#include "journal/salvage.h"

#include "base/mem.h"
#include "journal/replay.h"
#include "log/journal/page.h"
#include "log/journal/parts.h"
#include "log/stage.h"
#include "segment/scanner.h"

enum { UNPROVEN = 1 };

typedef struct salvage {
  sdm_store *store;
  sdm_fs *fs;
  sdm_journal_page *page; /* a copy, without its slots */
  sdm_control *control;   /* a copy of one partition's page */
  sdm_buf file;           /* the journal with its buffer */
  uint64_t decided;       /* it has all commits up to this one */
} salvage;

static int read_page(sdm_fs *fs, const char *dir, const char *name, void *out, size_t size) {
  size_t got = 0;
  int rc = sdm_fs_read_start(fs, dir, name, out, size, &got);
  if (rc < 0) return rc == SDM_NOT_FOUND ? UNPROVEN : rc;
  return got == size ? 0 : UNPROVEN;
}

/* A page with another seed describes an earlier or a later file. */
static int add_buffer(salvage *v, const sdm_replay *r) {
  const sdm_journal_page *page = v->page;
  v->decided = r->decided;
  int rc = sdm_buf_append(&v->file, r->file, r->size);
  if (rc == 0) {
    rc = read_page(v->fs, v->store->env.root, SDM_JOURNAL_PAGE_NAME, v->page,
                   offsetof(sdm_journal_page, slots));
  }
  if (rc != 0 || page->seed != r->seed) return rc < 0 ? rc : 0;
  bool is_decided = page->open != 0 && page->open == page->decided;
  uint64_t from = (uint64_t)page->buffered - (uint64_t)page->base;
  uint64_t end = (uint64_t)(is_decided ? page->next_end : page->end) - (uint64_t)page->base;
  v->decided = page->decided;
  if (end <= r->size) return 0;
  if (from > r->size || end - from > SDM_JOURNAL_BUFFER) return UNPROVEN;
  return sdm_buf_append(&v->file, page->buffer + (r->size - from), end - r->size);
}

/* ---- one partition ---- */

static int open_segment(sdm_fs *fs, const char *dir, int64_t base, sdm_file **out) {
  int rc = sdm_segment_path_open(fs, dir, base, SDM_FILE_LOG, "", SDM_OPEN_WRITE, out);
  return rc == SDM_NOT_FOUND ? UNPROVEN : rc;
}

/* Moves the mark over the batches of its segment, up to the page's end, and syncs them. */
static int scan_segment(sdm_fs *fs, sdm_file *f, const sdm_end *e, sdm_journal_mark *m) {
  sdm_scanner scan = {0};
  sdm_file_info info = {0};
  sdm_batch b;
  const uint8_t *bytes;
  int rc = fs->info(f, &info);
  int64_t limit = m->segment_base == e->active_base ? e->position : info.size;
  if (rc < 0 || limit > info.size || m->position > limit) return rc < 0 ? rc : UNPROVEN;
  sdm_scanner_start(&scan, f, m->position, limit);
  while ((rc = sdm_scan_batch(&scan, &b, &bytes)) == 1 && b.base_offset == m->end) {
    m->end = sdm_batch_last_offset(&b) + 1;
    m->position = scan.position;
  }
  sdm_scanner_free(&scan);
  return rc == SDM_IO || rc == SDM_NO_MEMORY ? rc : fs->sync(f);
}

static int scan_segments(sdm_fs *fs, const char *dir, const sdm_end *e, sdm_journal_mark *m) {
  for (bool has_grown = true; has_grown;) {
    sdm_file *f = NULL;
    int64_t from = m->end;
    int rc = from <= e->active_base ? open_segment(fs, dir, from, &f) : UNPROVEN;
    if (rc == 0) m->segment_base = from, m->position = 0;
    if (rc == UNPROVEN) rc = open_segment(fs, dir, m->segment_base, &f);
    if (rc != 0) return rc;
    rc = scan_segment(fs, f, e, m);
    fs->close(f);
    if (rc != 0) return rc;
    has_grown = m->end > from && m->segment_base != e->active_base;
  }
  bool is_at_end = m->segment_base == e->active_base && m->position == e->position;
  return is_at_end && m->end == e->sealed_end ? fs->sync_dir(fs, dir, NULL) : UNPROVEN;
}

/* It goes where nothing was published, so this does no harm if the mark is not used. */
static int write_append_buffer(salvage *v, const char *dir, sdm_journal_mark *m) {
  sdm_control *c = v->control;
  sdm_batch b;
  sdm_file *f = NULL;
  if (sdm_stage_size(sdm_control_end(c)) == 0) return 0;
  sdm_stage_header(sdm_control_end(c), &b);
  b.leader_epoch = c->leader_epoch;
  sdm_batch_seal(sdm_control_stage(c), &b);
  int rc = open_segment(v->fs, dir, m->segment_base, &f);
  if (rc != 0) return rc;
  rc = v->fs->write(f, sdm_control_stage(c), (size_t)b.size, m->position);
  if (rc == 0) rc = v->fs->sync(f);
  v->fs->close(f);
  m->end += b.count;
  m->position += b.size;
  return rc;
}

static bool has_later_commit(sdm_control *c, uint64_t decided) {
  const sdm_parts *parts = sdm_parts_of(c);
  for (size_t i = 0; i < SDM_RECENT_PARTS && i < parts->count; i++) {
    bool is_published = parts->recent[i].first < sdm_end_offset(sdm_control_end(c));
    if (is_published && parts->recent[i].number > decided) return true;
  }
  return false;
}

static int advance_mark(salvage *v, const char *dir, sdm_journal_mark *m) {
  sdm_control *c = v->control;
  int rc = read_page(v->fs, dir, SDM_CONTROL_NAME, c, SDM_CONTROL_BYTES);
  if (rc != 0) return rc;
  if (!sdm_control_valid(c, c->boot_id) || !sdm_control_plausible(c)) return UNPROVEN;
  const sdm_parts *parts = sdm_parts_of(c);
  const sdm_end *e = sdm_control_end(c);
  if (sdm_end_offset(e) <= m->end) return 0;
  if (e->sealed_end < m->end || c->failed || has_later_commit(c, v->decided)) return UNPROVEN;
  bool has_part = parts->pending != 0 && parts->staged_count > e->staged_count;
  bool is_intact =
      sdm_stage_size(e) == 0 ||
      (has_part ? sdm_stage_intact_within(c, parts->staged_count) : sdm_stage_intact(c));
  rc = is_intact ? scan_segments(v->fs, dir, e, m) : UNPROVEN;
  return rc == 0 ? write_append_buffer(v, dir, m) : rc;
}

/* ---- the journal ---- */

static int add_marks(salvage *v, const sdm_replay *r) {
  size_t at = v->file.size;
  int rc = sdm_buf_reserve(&v->file, SDM_JOURNAL_RECORD + SDM_JOURNAL_SLOTS * SDM_JOURNAL_MARK);
  if (rc == 0) v->file.size += SDM_JOURNAL_RECORD;
  for (size_t i = 0; rc == 0 && i < SDM_JOURNAL_SLOTS; i++) {
    const sdm_topic_entry *topic = r->slots[i].topic;
    sdm_journal_mark mark = r->slots[i].mark;
    if (!topic) continue;
    char *dir = sdm_format("%s/%s-%d", v->store->env.root, topic->name, mark.partition);
    rc = dir ? advance_mark(v, dir, &mark) : sdm_no_memory();
    sdm_free(dir);
    sdm_journal_mark_encode(v->file.data + v->file.size, &mark);
    v->file.size += SDM_JOURNAL_MARK;
  }
  sdm_journal_record record = {SDM_JOURNAL_MARKS, v->file.size - at, 0};
  if (rc == 0) sdm_journal_record_seal(v->file.data + at, &record, r->seed, (int64_t)at);
  return rc;
}

/* Records that the disk has kept beyond a torn one must not come to follow the new ones. */
static int write_tail(const salvage *v, size_t from) {
  sdm_fs *fs = v->fs;
  sdm_file *f = NULL;
  int rc = sdm_fs_open_in(fs, v->store->env.root, SDM_JOURNAL_NAME, SDM_OPEN_WRITE, &f);
  if (rc < 0) return rc;
  rc = fs->truncate(f, (int64_t)from);
  if (rc == 0) rc = fs->sync(f);
  if (rc == 0) rc = fs->write(f, v->file.data + from, v->file.size - from, (int64_t)from);
  if (rc == 0) rc = fs->sync(f);
  fs->close(f);
  return rc;
}

static int read_again(salvage *v, sdm_replay *r) {
  sdm_replay_free(r);
  int rc = sdm_replay_read(v->store, &v->file, r);
  return rc == SDM_CORRUPT || (rc == 0 && r->size < v->file.size) ? UNPROVEN : rc;
}

int sdm_journal_salvage(sdm_store *s, sdm_buf *file) {
  salvage v = {s,
               s->env.fs,
               sdm_malloc(offsetof(sdm_journal_page, slots)),
               sdm_malloc(SDM_CONTROL_BYTES),
               SDM_BUF_INIT,
               0};
  sdm_replay r;
  int rc = sdm_replay_read(s, file, &r);
  size_t intact = r.size;
  if (rc == 0) rc = v.page && v.control ? add_buffer(&v, &r) : sdm_no_memory();
  if (rc == 0) rc = read_again(&v, &r);
  if (rc == 0) rc = add_marks(&v, &r);
  if (rc == 0) rc = read_again(&v, &r);
  if (rc == 0) rc = r.is_complete ? write_tail(&v, intact) : UNPROVEN;
  sdm_replay_free(&r);
  sdm_buf_free(rc == 0 ? file : &v.file);
  if (rc == 0) *file = v.file;
  sdm_free(v.page);
  sdm_free(v.control);
  return rc < 0 ? rc : 0;
}
