#include "log/journal/parts.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "log/journal/page.h"

/* A process that has not mapped the journal's page gets here rarely. */
static int read_decided(sdm_log *l, uint64_t *out) {
  const sdm_journal_page *page = l->env ? atomic_load(&l->env->journal_page) : NULL;
  *out = page ? atomic_load(&page->decided) : 0;
  if (page) return 0;
  sdm_fs *fs = l->env ? l->env->fs : l->fs;
  sdm_file *f;
  char *root = sdm_log_root(l);
  if (!root) return sdm_no_memory();
  int rc = sdm_fs_open_in(fs, root, SDM_JOURNAL_PAGE_NAME, SDM_OPEN_READ, &f);
  sdm_free(root);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  /* The kernel does not promise to copy a word in one piece. */
  uint64_t again = 0;
  do {
    rc = fs->read(f, out, sizeof *out, offsetof(sdm_journal_page, decided), &(size_t){0});
    if (rc == 0) rc = fs->read(f, &again, 8, offsetof(sdm_journal_page, decided), &(size_t){0});
  } while (rc == 0 && again != *out);
  fs->close(f);
  return rc;
}

/* Numbers are never reused, and an aborted part loses its number before a later commit is decided.
** So the answer holds if the part is still pending afterward. */
static int is_decided(sdm_log *l, uint64_t number) {
  uint64_t decided;
  if (number == 0 || number == SDM_PART_ABORTED) return 0;
  int rc = read_decided(l, &decided);
  return rc < 0 ? rc : decided >= number;
}

int sdm_parts_read_end(sdm_log *l, sdm_end *out, uint64_t *commit) {
  sdm_control *c = l->control;
  sdm_parts *parts = sdm_parts_of(c);
  for (;;) {
    uint64_t number = atomic_load(&parts->pending);
    int rc = is_decided(l, number);
    *commit = sdm_control_read(c, out);
    if (rc <= 0) return rc;
    uint32_t staged_count = atomic_load(&parts->staged_count);
    bool is_published = *commit != atomic_load(&parts->commit);
    if (!is_published && staged_count == 0) sdm_control_read_slot(c, ++*commit, out);
    if (!is_published && staged_count > 0) atomic_store(&out->staged_count, staged_count);
    atomic_thread_fence(memory_order_acquire);
    if (atomic_load(&parts->pending) == number) return 0;
  }
}

void sdm_parts_prepare(sdm_control *c, uint64_t number, uint32_t staged_count) {
  sdm_parts *parts = sdm_parts_of(c);
  SDM_ASSERT(sdm_lock_is_held(&c->lock));
  SDM_ASSERT(number != 0 && number != SDM_PART_ABORTED && atomic_load(&parts->pending) == 0);
  uint64_t count = atomic_load_explicit(&parts->count, memory_order_relaxed);
  atomic_store_explicit(&parts->commit, atomic_load(&c->commit), memory_order_relaxed);
  atomic_store_explicit(&parts->staged_count, staged_count, memory_order_relaxed);
  atomic_store_explicit(&parts->pending, number, memory_order_release);
  atomic_store_explicit(&parts->recent[count % SDM_RECENT_PARTS].first, atomic_load(&c->log_end),
                        memory_order_release);
  atomic_store_explicit(&parts->recent[count % SDM_RECENT_PARTS].number, number,
                        memory_order_release);
  atomic_store_explicit(&parts->count, count + 1, memory_order_release);
}

/* It can be repeated after a crash. */
void sdm_parts_publish(sdm_control *c) {
  sdm_parts *parts = sdm_parts_of(c);
  SDM_ASSERT(parts->pending != 0 && parts->pending != SDM_PART_ABORTED);
  uint32_t staged_count = atomic_load_explicit(&parts->staged_count, memory_order_relaxed);
  if (staged_count > 0) {
    atomic_store_explicit(&sdm_control_end(c)->staged_count, staged_count, memory_order_release);
  } else {
    atomic_store(&c->commit, atomic_load(&parts->commit) + 1);
    atomic_thread_fence(memory_order_seq_cst); /* as in sdm_control_publish_batch */
  }
  atomic_store_explicit(&c->log_end, sdm_end_offset(sdm_control_end(c)), memory_order_release);
  atomic_store_explicit(&parts->pending, 0, memory_order_release);
}

void sdm_parts_abort(sdm_control *c, uint64_t number) {
  atomic_compare_exchange_strong(&sdm_parts_of(c)->pending, &number, SDM_PART_ABORTED);
}

/* A recovery without the page would take intact batches beyond the end for records. */
static int remove_batches(sdm_log *l) {
  const sdm_end *e = sdm_control_end(l->control);
  sdm_file *f = NULL;
  int rc =
      sdm_segment_path_open(l->fs, l->dir, e->active_base, SDM_FILE_LOG, "", SDM_OPEN_WRITE, &f);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  sdm_file_info info;
  rc = l->fs->info(f, &info);
  if (rc == 0 && info.size > e->position) rc = l->fs->truncate(f, e->position);
  if (rc == 0 && (rc = l->fs->sync(f)) < 0) atomic_store(&l->control->failed, SDM_IO);
  l->fs->close(f);
  return rc;
}

int sdm_parts_settle(sdm_log *l) {
  sdm_parts *parts = sdm_parts_of(l->control);
  uint64_t number = atomic_load(&parts->pending), count = atomic_load(&parts->count);
  int rc = is_decided(l, number);
  if (rc < 0 || number == 0) return rc;
  if (rc == 1 && atomic_load(&parts->pending) == number) {
    sdm_parts_publish(l->control);
    return 0;
  }
  sdm_parts_abort(l->control, number);
  _Atomic uint64_t *last = &parts->recent[(count - 1) % SDM_RECENT_PARTS].number;
  int64_t first = atomic_load(&parts->recent[(count - 1) % SDM_RECENT_PARTS].first);
  if (count > 0 && first >= sdm_end_offset(sdm_control_end(l->control))) {
    atomic_store(last, 0);
    atomic_store(&parts->count, count - 1);
  }
  rc = atomic_load(&parts->staged_count) == 0 ? remove_batches(l) : 0;
  if (rc == 0) atomic_store(&parts->pending, 0);
  return rc;
}

/* Without its page, any partition with records may be enlisted. Its first flush finds out. */
int sdm_parts_recover(sdm_log *l) {
  sdm_control *c = l->control;
  sdm_parts *parts = sdm_parts_of(c);
  bool is_known = sdm_control_valid(c, l->env->boot_id) && sdm_control_plausible(c);
  int rc = is_known ? sdm_parts_settle(l) : 0;
  if (rc < 0) return rc;
  bool may_be_enlisted =
      atomic_load(&l->env->journal_page) &&
      (is_known ? sdm_log_is_enlisted(l)
                : sdm_fs_info_in(l->fs, l->dir, SDM_STATE_NAME, &(sdm_file_info){0}) == 0);
  atomic_store(&parts->pending, 0);
  /* After a power failure, the list shows whether the page is ahead of the journal. */
  if (!(is_known && may_be_enlisted)) sdm_parts_forget(c);
  atomic_store(&parts->is_enlisted, may_be_enlisted);
  return 0;
}
