#include "log/control.h"

#include <string.h>

#include "os/disk.h"
#include "os/mapping.h"
#include "os/page_layout.h"

static const char MAGIC[8] = "SDMCTRL";
enum { VERSION = 4 };

_Static_assert(sizeof(sdm_control) <= 4096, "the control page is one page");

static int finish_mapping(sdm_file *f, int rc, bool writable, sdm_file **file, sdm_control **out) {
  void *map;
  if (rc == 0) rc = f->fs->map(f, SDM_CONTROL_BYTES, writable, &map);
  if (rc < 0) {
    f->fs->close(f);
    return rc;
  }
  *file = f;
  *out = map;
  return 0;
}

int sdm_control_map(sdm_fs *fs, const char *dir, sdm_file **file, sdm_control **out) {
  sdm_file *f;
  sdm_file_info info;
  int rc = sdm_fs_open_in(fs, dir, SDM_CONTROL_NAME, SDM_OPEN_READ, &f);
  if (rc < 0) return rc;
  rc = fs->info(f, &info);
  if (rc == 0 && info.size < SDM_CONTROL_BYTES) rc = sdm_fail(SDM_NOT_FOUND, "%s is too short", f->path);
  return finish_mapping(f, rc, false, file, out);
}

/* A copied page, or one of an earlier release. One that buffers records waits for the next open. */
static int convert_cow(sdm_file *f) {
  sdm_control c = {0};
  if (!sdm_disk_is_cow(f)) return 0;
  int rc = f->fs->read(f, &c, sizeof c, 0, &(size_t){0});
  return rc < 0 || sdm_control_end(&c)->staged_count > 0 ? rc : sdm_disk_convert_cow(f, SDM_CONTROL_BYTES);
}

int sdm_control_map_locked(sdm_fs *fs, const char *dir, uint64_t incarnation, sdm_file **file, sdm_control **out) {
  sdm_file *f;
  sdm_file_info info;
  uint64_t found = 0;
  int rc = sdm_fs_open_in(fs, dir, SDM_CONTROL_NAME, SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS, &f);
  if (rc < 0) return rc;
  rc = fs->lock(f, 0, SDM_LOCK_EXCLUSIVE, true);
  if (rc == 0) rc = fs->info(f, &info);
  if (rc == 0 && info.size >= SDM_CONTROL_BYTES) rc = fs->read(f, &found, sizeof found, offsetof(sdm_control, incarnation), &(size_t){0});
  if (rc == 0 && found != incarnation && info.size >= SDM_CONTROL_BYTES) rc = convert_cow(f);
  if (rc == 0 && found != incarnation) rc = fs->allocate(f, 0, SDM_CONTROL_BYTES);      /* also when it is long enough: it may have come back with holes */
  return finish_mapping(f, rc, true, file, out);
}

void sdm_control_unmap(sdm_fs *fs, sdm_file *file, sdm_control *c) {
  if (c) fs->unmap(fs, c, SDM_CONTROL_BYTES);
  if (file) fs->close(file);
}

int sdm_control_corrupted(const char *dir) {
  if (sdm_mapping_starved()) {
    return sdm_fail(SDM_DISK_FULL, "the disk has no space to update %s/" SDM_CONTROL_NAME "; free some space, then close the store and open it again", dir);
  }
  return sdm_fail(SDM_CORRUPT, "%s/" SDM_CONTROL_NAME " was corrupted while it was in use; close the store in every process and open it again", dir);
}

bool sdm_control_valid(const sdm_control *c, const uint8_t boot_id[SDM_BOOT_ID]) {
  return memcmp(c->magic, MAGIC, sizeof MAGIC) == 0 && c->version == VERSION && c->size == SDM_CONTROL_BYTES &&
         memcmp(c->boot_id, boot_id, SDM_BOOT_ID) == 0 && !sdm_layout_is_foreign(&c->lock);
}

bool sdm_control_plausible(const sdm_control *c) {
  const sdm_end *e = &c->slots[atomic_load(&c->commit) & 1];
  if (atomic_load(&c->incarnation) == 0 || atomic_load(&c->commit) == 0 || e->active_base < 0 || e->position < 0) return false;
  if (atomic_load(&c->log_start) < 0 || atomic_load(&c->log_start) > atomic_load(&c->log_end)) return false;
  if (e->position == 0) return e->sealed_end == e->active_base && e->max_timestamp == -1;
  return e->sealed_end > e->active_base;
}

void sdm_control_renew(sdm_control *c) {
  sdm_shared_mutex_init(&c->lock);
  sdm_layout_declare(&c->lock);
  sdm_shared_mutex_init(&c->maintenance);
  sdm_shared_mutex_init(&c->syncing);
  sdm_shared_mutex_init(&c->metadata);
  memset(c->edits, 0, sizeof c->edits);
  atomic_store(&c->swap_state, SDM_SWAP_NONE);
  atomic_store(&c->undigested, -1);
  c->reserve_step = 0;
  atomic_store(&c->keyless_dropped, 0);
  atomic_store(&c->failed, 0);
  atomic_store(&c->uncleanable, 0);
  atomic_store(&c->retention_failed, 0);
  atomic_store(&c->clean_failures, 0);
  atomic_store(&c->cleaned_ms, -1);
  atomic_store(&c->awaited, 0);
  atomic_store(&c->sync_awaited, 0);
  atomic_store(&c->deleted, SDM_GONE_NOT);
  atomic_store(&c->unfinished, 0);
  atomic_store(&c->unlinked, 0);
}

/* A read-only process outlives the writers, and takes an equal `commit` for the same stage. So that
** number never repeats. It continues with an even one, which selects the first slot. */
void sdm_control_reset(sdm_control *c, const uint8_t boot_id[SDM_BOOT_ID]) {
  uint64_t commit = (c->commit | 1) + 1;
  c->counters.records_appended[0] = c->counters.records_appended[c->commit & 1];
  c->counters.bytes_appended[0] = c->counters.bytes_appended[c->commit & 1];
  memset(c, 0, sdm_control_valid(c, c->boot_id) ? offsetof(sdm_control, counters) : sizeof *c);
  c->commit = commit;
  sdm_control_renew(c);
  c->version = VERSION;
  c->size = SDM_CONTROL_BYTES;
  memcpy(c->boot_id, boot_id, SDM_BOOT_ID);
  memcpy(c->magic, MAGIC, sizeof MAGIC);
}

/* Reads first, so that a stage that is already blank is not written back to the disk. */
void sdm_control_erase_stage(sdm_control *c) {
  uint8_t *stage = sdm_control_stage(c);
  if (atomic_load(&sdm_control_end(c)->staged_count) > 0) return;
  if (stage[0] != 0 || memcmp(stage, stage + 1, SDM_STAGE_CAPACITY - 1) != 0) memset(stage, 0, SDM_STAGE_CAPACITY);
}

int sdm_control_activate(sdm_control *c, uint64_t file_inode, uint64_t incarnation) {
  /* Format 1 could fill the last byte. Recovery leaves records in the stage only if the disk is full. */
  if (SDM_BATCH_HEADER + atomic_load(&sdm_control_end(c)->staged_bytes) > SDM_STAGE_CAPACITY) {
    return sdm_fail(SDM_DISK_FULL, "the disk has no space for the buffered records; free some space and open the store again");
  }
  sdm_control_erase_stage(c);
  *sdm_control_end_marker(c) = SDM_END_MARKER;
  atomic_thread_fence(memory_order_release);
  c->file_inode = file_inode;
  atomic_store(&c->incarnation, incarnation);
  return 0;
}

void sdm_control_prepare(sdm_control *c, sdm_end *next) {
  memcpy(next, sdm_control_end(c), sizeof *next);
  atomic_store_explicit(&next->staged_count, 0, memory_order_relaxed);
  atomic_store_explicit(&next->staged_bytes, 0, memory_order_relaxed);
  next->staged_crc = 0;
  next->staged_append_time = 0;
  next->staged_timestamp = next->staged_max_timestamp = next->staged_tombstone = next->staged_since_ms = -1;
}

static void carry(_Atomic uint64_t counter[2], uint64_t commit, int64_t added) {
  atomic_store_explicit(&counter[(commit + 1) & 1], counter[commit & 1] + (uint64_t)added, memory_order_release);
}

void sdm_control_publish(sdm_control *c, const sdm_end *next) { sdm_control_publish_batch(c, next, 0, 0); }

void sdm_control_fill_slot(sdm_control *c, const sdm_end *next, int64_t records, int64_t bytes) {
  SDM_ASSERT(next->position >= 0 && next->sealed_end >= next->active_base);
  uint64_t commit = atomic_load_explicit(&c->commit, memory_order_relaxed);
  carry(c->counters.records_appended, commit, records);
  carry(c->counters.bytes_appended, commit, bytes);
  memcpy(&c->slots[(commit + 1) & 1], next, sizeof *next);
}

/* The fence: who reads the slot of an older commit must see that it is over before he sees its slot or its stage change. */
void sdm_control_publish_batch(sdm_control *c, const sdm_end *next, int64_t records, int64_t bytes) {
  uint64_t commit = atomic_load_explicit(&c->commit, memory_order_relaxed);
  sdm_control_fill_slot(c, next, records, bytes);
  atomic_store_explicit(&c->commit, commit + 1, memory_order_release);
  atomic_thread_fence(memory_order_release);   /* who reads the old slot or the stage while they are written anew must see that it moved */
  atomic_thread_fence(memory_order_seq_cst);
  atomic_store_explicit(&c->log_end, sdm_end_offset(next), memory_order_release);
}

uint64_t sdm_control_note_edit(sdm_control *c, const sdm_edit *edit) {
  uint64_t generation = atomic_load(&c->generation) + 1;
  c->edits[generation % SDM_EDITS] = edit ? (sdm_edit){generation, edit->from, edit->to, edit->added} : (sdm_edit){0};
  atomic_store(&c->generation, generation);
  return generation;
}

typedef uint64_t unaligned_u64 __attribute__((aligned(1), may_alias));

__attribute__((no_sanitize("thread"))) static void copy_racy(void *to, const void *from, size_t size) {
  const volatile uint8_t *p = from;       /* checked by `commit` afterwards: a torn copy is thrown away */
  uint8_t *q = to;
  for (; size >= 8; size -= 8, p += 8, q += 8) {
    uint64_t v = *(const volatile unaligned_u64 *)(const volatile void *)p;
    memcpy(q, &v, 8);
  }
  while (size--) *q++ = *p++;
}

void sdm_control_read_slot(sdm_control *c, uint64_t commit, sdm_end *out) { copy_racy(out, &c->slots[commit & 1], sizeof *out); }

uint64_t sdm_control_read(sdm_control *c, sdm_end *out) {
  for (;;) {
    uint64_t commit = atomic_load_explicit(&c->commit, memory_order_acquire);
    const sdm_end *slot = &c->slots[commit & 1];
    uint32_t count = atomic_load_explicit(&slot->staged_count, memory_order_acquire);
    copy_racy(out, slot, sizeof *out);
    atomic_thread_fence(memory_order_acquire);
    if (atomic_load_explicit(&c->commit, memory_order_relaxed) != commit) continue;
    atomic_store_explicit(&out->staged_count, count, memory_order_relaxed);
    return commit;
  }
}

bool sdm_control_read_stage(sdm_control *c, uint64_t commit, uint32_t have, uint8_t *out, uint32_t *bytes) {
  const sdm_end *slot = &c->slots[commit & 1];
  uint32_t size = atomic_load_explicit(&slot->staged_bytes, memory_order_acquire);
  if (size > SDM_STAGE_BYTES - SDM_BATCH_HEADER) size = SDM_STAGE_BYTES - SDM_BATCH_HEADER;
  if (size > have) copy_racy(out + have, sdm_control_stage(c) + SDM_BATCH_HEADER + have, size - have);
  atomic_thread_fence(memory_order_acquire);
  *bytes = size;
  return atomic_load_explicit(&c->commit, memory_order_relaxed) == commit;
}
