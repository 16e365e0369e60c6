#include "table/table_file.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/xxh.h"
#include "os/disk.h"
#include "os/thread.h"
#include "table/stamp.h"

[[gnu::nonstring]] static const char MAGIC[8] = "SDMSHARE";
static const sdm_table_partition UNREAD = {.start = -1, .purge_floor = -1, .last_offset = -1};
enum { VERSION = 3 };

/* Each structure ends with the checksum of its other fields. */
#define CHECKSUM(seed, of) sdm_hash64_on(seed, of, sizeof *(of) - sizeof(uint64_t))

uint64_t sdm_table_header_checksum(const sdm_table_header *h) { return CHECKSUM(0, h); }

/* In two parts, because XXH3 with a seed is much slower beyond 240 bytes. It leaves out the fields
** that only an open span uses. */
uint64_t sdm_table_state_checksum(const sdm_table_file *f, const sdm_table_state *s) {
  enum { SPLIT = offsetof(sdm_table_state, partition) };
  size_t end =
      s->span.is_open ? offsetof(sdm_table_state, checksum) : offsetof(sdm_table_state, span.keys);
  return sdm_hash64_on(sdm_hash64_on(f->header.seed, s, SPLIT), (const char *)s + SPLIT,
                       end - SPLIT);
}

uint64_t sdm_table_partition_checksum(const sdm_table_file *f, uint32_t index,
                                      const sdm_table_partition *p) {
  return CHECKSUM(f->header.seed + index, p);
}

static uint64_t slots_start(const sdm_table_header *h) {
  uint64_t each = 2 * sizeof(sdm_table_partition) + sizeof(int64_t);
  uint64_t end = offsetof(sdm_table_page, partitions) + h->partitions * each;
  return (end + 63) / 64 * 64;
}

static uint64_t heap_start(const sdm_table_header *h) { return slots_start(h) + h->slot_count * 8; }

static bool has_valid_sizes(const sdm_table_header *h) {
  return h->slot_count > 0 && h->slot_count % 2 == 0 && h->slot_count <= UINT32_MAX &&
         h->heap_limit < SDM_TABLE_SIZE_MAX && heap_start(h) + h->heap_limit <= SIZE_MAX;
}

int sdm_table_file_corrupt(sdm_table_file *f) {
  f->corrupt = true;
  sdm_fail(SDM_CORRUPT, "%s is corrupt", f->file ? f->file->path : "a removed shared table");
  return SDM_CORRUPT;
}

static bool is_plausible(const sdm_table_header *h, const sdm_table_state *s) {
  return s->live_bytes <= s->heap_used && s->heap_used <= s->heap_allocated &&
         s->heap_allocated <= h->heap_limit && s->keys <= s->slots_used &&
         s->slots_used <= s->slots_cleared && s->slots_cleared <= h->slot_count &&
         s->extended <= s->slots_used && s->tree.height < SDM_TABLE_HEIGHT_MAX &&
         s->span.height < SDM_TABLE_HEIGHT_MAX && s->span.heap_end <= s->heap_used &&
         s->span.replaced_bytes <= s->live_bytes && s->span.deleted <= s->slots_used &&
         (s->slot_index == SDM_TABLE_NONE || s->slot_index < h->slot_count) &&
         (s->partition_index == SDM_TABLE_NONE || s->partition_index < h->partitions);
}

int sdm_table_read_state(sdm_table_file *f, sdm_table_state *out) {
  for (;;) {
    uint64_t commit = atomic_load_explicit(&f->page->commit, memory_order_acquire);
    sdm_table_copy_state(out, &f->page->states[commit & 1]);
    atomic_thread_fence(memory_order_acquire);
    if (commit == sdm_table_commit_word(out->sequence) &&
        out->checksum == sdm_table_state_checksum(f, out)) {
      return is_plausible(&f->header, out) ? 0 : sdm_table_file_corrupt(f);
    }
    if (commit == atomic_load(&f->page->commit)) return sdm_table_file_corrupt(f);
  }
}

static bool copy_partition(sdm_table_file *f, uint32_t index, sdm_table_partition *out) {
  *out = f->page->partitions[index];
  atomic_thread_fence(memory_order_acquire);
  return out->checksum == sdm_table_partition_checksum(f, index, out);
}

__attribute__((noinline)) static int verify_partition(sdm_table_file *f, uint32_t index,
                                                      sdm_table_partition *out) {
  sdm_table_state state;
  *out = UNREAD;
  if (index >= f->header.partitions || copy_partition(f, index, out)) return 0;
  for (;;) {
    int rc = sdm_table_read_state(f, &state);
    if (rc < 0 || copy_partition(f, index, out)) return rc;
    if (state.partition_index == index) { /* The writer is overwriting it, or crashed doing so. */
      *out = state.partition;
      return 0;
    }
    if (sdm_table_is_latest(f, &state)) return sdm_table_file_corrupt(f);
  }
}

/* Bytes that equal those of this handle's last commit need no checksum. */
int sdm_table_read_partition(sdm_table_file *f, uint32_t index, sdm_table_partition *out) {
  const sdm_table_partition *own = &f->state.partition;
  if (index != f->last_partition || memcmp(&f->page->partitions[index], own, sizeof *own) != 0) {
    return verify_partition(f, index, out);
  }
  atomic_thread_fence(memory_order_acquire);
  *out = *own;
  return 0;
}

/* A store that faulted went to a private page of zeros (os/mapping.h), which its neighbors show. */
static inline int finish_change(sdm_table_file *f) {
  sdm_table_state *s = &f->state;
  atomic_thread_fence(memory_order_acq_rel);
  if (f->page->header.seed != f->header.seed) return sdm_table_file_corrupt(f);
  if (s->slot_index != SDM_TABLE_NONE) {
    atomic_store_explicit(&f->slots[s->slot_index], s->slot, memory_order_release);
    atomic_thread_fence(memory_order_acq_rel);
    if (atomic_load(&f->slots[s->slot_index ^ 1]) == 0) return sdm_table_file_corrupt(f);
  }
  if (s->partition_index != SDM_TABLE_NONE) f->page->partitions[s->partition_index] = s->partition;
  /* Every read loads this word, so its cache line is left alone if possible. */
  if (atomic_load_explicit(&f->page->published, memory_order_relaxed) != s->span.heap_end) {
    atomic_store_explicit(&f->page->published, s->span.heap_end, memory_order_release);
  }
  s->slot_index = s->partition_index = SDM_TABLE_NONE;
  return 0;
}

/* Whether the latest state equals the working copy, apart from the change that it has finished. */
static bool is_loaded(const sdm_table_file *f) {
  enum {
    HEAD = offsetof(sdm_table_state, slot_index),
    TAIL = offsetof(sdm_table_state, partition)
  };
  const char *ours = (const char *)&f->state;
  const char *latest = (const char *)&f->page->states[f->state.sequence & 1];
  return sdm_table_is_latest(f, &f->state) && memcmp(ours, latest, HEAD) == 0 &&
         memcmp(ours + TAIL, latest + TAIL, sizeof f->state - TAIL) == 0;
}

static int reload(sdm_table_file *f) {
  f->last_partition = SDM_TABLE_NONE;
  return sdm_table_read_state(f, &f->state);
}

int sdm_table_load(sdm_table_file *f) {
  if (f->corrupt) return sdm_table_file_corrupt(f);
  bool is_unchanged = f->is_settled && sdm_table_is_latest(f, &f->state);
  f->is_settled = false;
  if (is_unchanged) return 0;
  int rc = is_loaded(f) ? 0 : reload(f);
  return rc < 0 ? rc : finish_change(f);
}

int sdm_table_commit(sdm_table_file *f) {
  sdm_table_state *s = &f->state;
  /* finish_change stores through these, and readers trust the heap up to its used size. */
  SDM_ASSERT(s->slot_index == SDM_TABLE_NONE || s->slot_index < f->header.slot_count);
  SDM_ASSERT(s->partition_index == SDM_TABLE_NONE || s->partition_index < f->header.partitions);
  SDM_ASSERT(s->heap_used <= s->heap_allocated && s->heap_allocated <= f->header.heap_limit);
  s->sequence++;
  s->checksum = sdm_table_state_checksum(f, s);
  sdm_table_copy_state(&f->page->states[s->sequence & 1], s);
  atomic_store_explicit(&f->page->commit, sdm_table_commit_word(s->sequence), memory_order_release);
  return finish_change(f);
}

/* No sequence has the commit word 0. */
int sdm_table_defer_commit(sdm_table_file *f) {
  f->state.sequence++;
  atomic_store_explicit(&f->page->commit, 0, memory_order_relaxed);
  return finish_change(f);
}

int sdm_table_store_uncommitted(sdm_table_file *f) {
  SDM_ASSERT(f->state.is_filling && !f->state.ready);
  return finish_change(f);
}

int sdm_table_commit_partition(sdm_table_file *f, uint32_t index, const sdm_table_partition *p) {
  if (index >= f->header.partitions) return sdm_table_file_corrupt(f);
  uint64_t checksum = sdm_table_partition_checksum(f, index, p);
  f->state.partition_index = f->last_partition = index;
  f->state.partition = *p;
  f->state.partition.checksum = checksum;
  return sdm_table_commit(f);
}

/* A write creates pages in large groups, for a third of the cost of faulting on each of them. */
static int write_zeros(sdm_table_file *f, int64_t from, int64_t to) {
  enum { GROUP = SDM_TABLE_HOT_GROWTH };
  static char zeros[GROUP]; /* As a constant, it would enlarge the library's file. */
  while (from < to) {
    int64_t end = (from / GROUP + 1) * GROUP;
    int rc = f->fs->write(f->file, zeros, (size_t)((end < to ? end : to) - from), from);
    if (rc < 0) return rc;
    from = end;
  }
  return 0;
}

static uint64_t next_heap_size(const sdm_table_file *f, uint64_t heap_bytes) {
  enum { DOUBLE_UP_TO = 64 << 10, STEP_MAX = 4 << 20 };
  if (f->state.is_hot) {
    uint64_t file_size = heap_start(&f->header) + heap_bytes;
    return heap_bytes + SDM_TABLE_HOT_GROWTH - file_size % SDM_TABLE_HOT_GROWTH;
  }
  uint64_t step = (heap_bytes < DOUBLE_UP_TO ? heap_bytes : DOUBLE_UP_TO) + heap_bytes / 32;
  return heap_bytes + (step < STEP_MAX ? step : STEP_MAX);
}

/* Blocks are reserved before they are touched, so a full disk is an error and not a fault. */
int sdm_table_allocate(sdm_table_file *f, uint64_t heap_bytes) {
  if (heap_bytes <= f->state.heap_allocated) return 0;
  uint64_t size = next_heap_size(f, heap_bytes);
  if (size > f->header.heap_limit) size = f->header.heap_limit;
  int64_t heap = (int64_t)heap_start(&f->header), from = heap + (int64_t)f->state.heap_allocated;
  int rc = f->file->fs->allocate(f->file, from, heap + (int64_t)size);
  if (rc == 0 && f->state.is_hot) rc = write_zeros(f, from, heap + (int64_t)size);
  if (rc < 0) return rc;
  f->state.heap_allocated = size;
  atomic_store(&f->page->heap_allocated, size);
  return 0;
}

int sdm_table_allocate_slots(sdm_table_file *f, uint64_t from, uint64_t to) {
  uint64_t start = slots_start(&f->header);
  return f->file->fs->allocate(f->file, (int64_t)(start + from * 8), (int64_t)(start + to * 8));
}

sdm_table_file *sdm_table_file_ref(sdm_table_file *f) {
  f->refs++;
  return f;
}

static void *release(void *argument) {
  sdm_table_file *f = argument;
  if (f->page) f->fs->unmap(f->fs, f->page, heap_start(&f->header) + f->header.heap_limit);
  if (f->file) f->file->fs->close(f->file);
  sdm_free(f);
  return NULL;
}

/* Freeing a large file's pages takes long enough to stall an event loop. */
void sdm_table_file_unref(sdm_table_file *f) {
  enum { LARGE = 32 << 20 };
  sdm_thread thread;
  SDM_ASSERT(!f || f->refs > 0);
  if (!f || --f->refs > 0) return;
  if (f->page && f->header.heap_limit > LARGE && sdm_thread_start(&thread, release, f) == 0) {
    sdm_thread_join_within(&thread, 0);
  } else {
    release(f);
  }
}

/* The limit bounds the memory and the pause that this costs the host. */
int64_t sdm_table_file_leave_disk(sdm_table_file *f) {
  enum { COPY_MAX = 256 << 20 };
  SDM_ASSERT(!f->has_tried_to_leave);
  sdm_file_info info;
  uint64_t mapped = heap_start(&f->header) + f->header.heap_limit;
  f->has_tried_to_leave = true;
  if (f->fs->info(f->file, &info) != 0 || info.size > COPY_MAX) return 0;
  if (!sdm_disk_copy_mapping(f->file, (size_t)info.size, f->page, mapped)) return 0;
  f->fs->close(f->file);
  f->file = NULL;
  return info.size;
}

/* The mapping extends past the end of the file, so that the heap grows without remapping. */
static int map(sdm_table_file *f, bool writable) {
  void *start = NULL;
  uint64_t size = heap_start(&f->header) + f->header.heap_limit;
  int rc = f->file->fs->map(f->file, size, writable, &start);
  if (rc < 0) return rc;
  f->fs = f->file->fs;
  f->page = start;
  f->last_partition = SDM_TABLE_NONE;
  f->key_seed = sdm_hash64(f->header.topic_id, sizeof f->header.topic_id);
  f->saved = f->page->partitions + f->header.partitions;
  f->goals = (int64_t *)(f->saved + f->header.partitions);
  f->slots = (_Atomic uint64_t *)((uint8_t *)start + slots_start(&f->header));
  f->heap = (uint8_t *)start + heap_start(&f->header);
  return 0;
}

static int initialize(sdm_table_file *f, const sdm_table_header *header) {
  sdm_table_header *h = &f->header;
  sdm_file_info info = {0};
  *h = *header;
  if (!has_valid_sizes(h)) return sdm_fail(SDM_TOO_LARGE, "%s would be too large", f->file->path);
  /* The slots stay a hole until they are cleared, because reserving them all takes too long. */
  int rc = f->file->fs->allocate(f->file, 0, (int64_t)slots_start(h));
  if (rc == 0) rc = sdm_table_allocate_slots(f, h->slot_count - 1, h->slot_count);
  if (rc == 0) rc = f->file->fs->info(f->file, &info);
  if (rc == 0) rc = sdm_random(&h->seed, sizeof h->seed);
  if (rc == 0) rc = map(f, true);
  if (rc != 0) return rc;
  memcpy(h->magic, MAGIC, sizeof MAGIC);
  h->version = VERSION;
  h->inode = info.inode;
  h->seed |= 1;
  h->checksum = CHECKSUM(0, h);
  f->page->header = *h;
  f->state.slot_index = SDM_TABLE_NONE;
  f->state.forgotten_ms = INT64_MIN;
  for (uint32_t i = 0; rc == 0 && i < h->partitions; i++) {
    rc = sdm_table_commit_partition(f, i, &UNREAD);
  }
  return rc;
}

static int validate(sdm_table_file *f, const sdm_table_header *expected, bool writable) {
  sdm_table_header *h = &f->header;
  sdm_file_info info = {0};
  int rc = f->file->fs->read(f->file, h, sizeof *h, 0, &(size_t){0});
  if (rc == 0) rc = f->file->fs->info(f->file, &info);
  if (rc != 0) return rc;
  bool is_table = memcmp(h->magic, MAGIC, sizeof MAGIC) == 0;
  if (is_table && h->version >= 1 && h->version < VERSION) {
    return sdm_fail(SDM_CORRUPT, "%s was written by an earlier release", f->file->path);
  }
  if (!is_table || h->version != VERSION || h->checksum != CHECKSUM(0, h) || !has_valid_sizes(h) ||
      h->partitions == 0 || (uint64_t)info.size < heap_start(h)) {
    return sdm_table_file_corrupt(f);
  }
  if (sdm_table_stamp_of(h->boot_id, expected->boot_id) == SDM_STAMP_OTHER_BOOT ||
      h->inode != info.inode || memcmp(h->topic_id, expected->topic_id, sizeof h->topic_id) != 0) {
    return sdm_fail(SDM_CORRUPT, "%s is a copy, or was in use at the last reboot", f->file->path);
  }
  rc = map(f, writable);
  if (rc == 0) rc = sdm_table_read_state(f, &f->state);
  if (rc == 0) rc = f->file->fs->info(f->file, &info); /* It may have grown meanwhile. */
  if (rc != 0 || (uint64_t)info.size >= heap_start(h) + f->state.heap_allocated) return rc;
  return sdm_table_file_corrupt(f);
}

static int open_file(sdm_fs *fs, const char *path, const sdm_table_header *header, int flags,
                     sdm_table_file **out) {
  sdm_table_file *f = sdm_calloc(1, sizeof *f);
  if (!f) return sdm_no_memory();
  int rc = fs->open(fs, path, flags, &f->file);
  if (rc == 0) {
    rc = flags & SDM_OPEN_CREATE ? initialize(f, header)
                                 : validate(f, header, flags & SDM_OPEN_WRITE);
  }
  *out = rc == 0 ? sdm_table_file_ref(f) : release(f);
  return rc;
}

/* An existing file is never reused, because another process may have it mapped. */
int sdm_table_file_create(sdm_fs *fs, const char *path, const sdm_table_header *header,
                          sdm_table_file **out) {
  int rc = fs->unlink(fs, path);
  if (rc < 0) return rc;
  rc = open_file(fs, path, header, SDM_OPEN_WRITE | SDM_OPEN_CREATE, out);
  if (rc < 0) fs->unlink(fs, path);
  return rc;
}

int sdm_table_file_open(sdm_fs *fs, const char *path, const sdm_table_header *expected,
                        bool writable, sdm_table_file **out) {
  return open_file(fs, path, expected, writable ? SDM_OPEN_WRITE : SDM_OPEN_READ, out);
}
