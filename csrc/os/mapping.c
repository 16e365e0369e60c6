#include "os/mapping.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/mem.h"
#include "os/descriptor.h"
#include "os/disk.h"
#include "os/signals.h"

enum { BUCKETS = 1021, DEFAULT_MAX_MAP_COUNT = 65530, LEFT_FOR_HOST = 4096 };

/* The signal handler cannot lock, so entries are reused but never unlinked or freed. */
typedef struct entry {
  _Atomic uintptr_t start; /* 0 if the entry is unused */
  _Atomic size_t size;
  char *_Atomic reserve; /* its path; NULL if the mapping is read-only or outside a store */
  atomic_bool starved;
  struct entry *next;
} entry;

static entry *_Atomic buckets[BUCKETS];
static atomic_size_t mapped, starved;
atomic_bool sdm_mapping_on_btrfs; /* whether any writable mapping has been */
static atomic_size_t page_size;

static entry *find_entry(uintptr_t address) {
  for (size_t i = 0; i < BUCKETS; i++) {
    for (entry *e = atomic_load(&buckets[i]); e; e = e->next) {
      if (address - atomic_load(&e->start) < atomic_load(&e->size)) return e;
    }
  }
  return NULL;
}

static bool shrink_reserve(const char *path) {
  struct stat st;
  int fd = open(path, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) return false;
  bool shrunk = fstat(fd, &st) == 0 && st.st_size > 0 &&
                ftruncate(fd, (st.st_size - 1) / SDM_RESERVE_STEP * SDM_RESERVE_STEP) == 0;
  close(fd);
  return shrunk;
}

/* A page that can be read but not written lacks a block. Past the end of a file, reads fail too. */
static bool make_writable(entry *e, char *page) {
  enum { POPULATE_READ = 22, POPULATE_WRITE = 23, WAITS = 20, WAIT_MS = 25 }; /* Linux 5.14 */
  enum { NO_ADVICE = -1 };
  /* qemu-user accepts any advice without acting on it, so the fault would repeat for ever. */
  if (madvise(page, page_size, NO_ADVICE) == 0) return false;
  const char *reserve = atomic_load(&e->reserve);
  for (int waits = 0; reserve && madvise(page, page_size, POPULATE_READ) == 0;) {
    if (madvise(page, page_size, POPULATE_WRITE) == 0) return true;
    if (shrink_reserve(reserve)) continue;
    if (waits++ == WAITS) {
      if (!atomic_exchange(&e->starved, true)) atomic_fetch_add(&starved, 1);
      break;
    }
    poll(NULL, 0, WAIT_MS); /* A borrower of the reserve may be about to free space. */
  }
  return false;
}

static bool handle_fault(char *address) {
  int error = errno;
  entry *e = find_entry((uintptr_t)address);
  char *page = address - (uintptr_t)address % page_size;
  bool handled = e && (make_writable(e, page) ||
                       mmap(page, page_size, PROT_READ | PROT_WRITE,
                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0) != MAP_FAILED);
  errno = error;
  return handled;
}

bool sdm_mapping_starved(void) { return atomic_load(&starved) > 0; }

static entry *claim_entry(uintptr_t start) {
  entry *_Atomic *bucket = &buckets[start % BUCKETS];
  for (entry *e = atomic_load(bucket); e; e = e->next) {
    if (atomic_compare_exchange_strong(&e->start, &(uintptr_t){0}, start)) return e;
  }
  entry *e = calloc(1, sizeof *e); /* It outlives any allocator that the program installs. */
  if (!e) return NULL;
  atomic_init(&e->start, start);
  e->next = atomic_load(bucket);
  while (!atomic_compare_exchange_weak(bucket, &e->next, e)) {
  }
  return e;
}

static size_t max_map_count(void) {
  char text[24] = "";
  int fd = sdm_openat(AT_FDCWD, "/proc/sys/vm/max_map_count", O_RDONLY, 0);
  if (fd < 0) return DEFAULT_MAX_MAP_COUNT;
  ssize_t size = read(fd, text, sizeof text - 1);
  close(fd);
  return size > 0 ? strtoul(text, NULL, 10) : DEFAULT_MAX_MAP_COUNT;
}

int sdm_mapping_check_room(size_t count) {
  size_t total = atomic_load(&mapped) + count;
  if (total < LEFT_FOR_HOST) return 0; /* Small stores need not read the limit. */
  size_t limit = max_map_count();
  if (total + LEFT_FOR_HOST <= limit) return 0;
  return sdm_fail(SDM_TOO_LARGE,
                  "too many partitions: each needs a memory mapping, and vm.max_map_count is %zu; "
                  "use fewer partitions or raise it to at least %zu",
                  limit, total + LEFT_FOR_HOST);
}

int sdm_mapping_open(int fd, const char *path, const char *root, size_t size, bool writable,
                     void **out) {
  page_size = (size_t)sysconf(_SC_PAGESIZE);
  int rc = sdm_mapping_check_room(1);
  if (rc < 0) return rc;
  void *start = mmap(NULL, size, PROT_READ | (writable ? PROT_WRITE : 0), MAP_SHARED, fd, 0);
  if (start == MAP_FAILED) return sdm_fail_errno(errno, "map %s", path);
  bool has_reserve = root && writable;
  char *reserve = has_reserve ? sdm_format("%s/" SDM_RESERVE_NAME, root) : NULL;
  entry *e = has_reserve && !reserve ? NULL : claim_entry((uintptr_t)start);
  if (!e) {
    sdm_free(reserve);
    munmap(start, size);
    return sdm_no_memory();
  }
  if (writable && sdm_disk_is_btrfs(fd)) atomic_store(&sdm_mapping_on_btrfs, true);
  atomic_store(&e->reserve, reserve);
  atomic_store(&e->size, size);
  atomic_fetch_add(&mapped, 1);
  sdm_sigbus_acquire(handle_fault);
  *out = start;
  return 0;
}

void sdm_mapping_close(void *start, size_t size) {
  for (entry *e = atomic_load(&buckets[(uintptr_t)start % BUCKETS]); e; e = e->next) {
    if (atomic_load(&e->start) != (uintptr_t)start) continue;
    atomic_store(&e->size, 0);
    sdm_free(atomic_exchange(&e->reserve, NULL));
    if (atomic_exchange(&e->starved, false)) atomic_fetch_sub(&starved, 1);
    atomic_store(&e->start, 0);
  }
  atomic_fetch_sub(&mapped, 1);
  munmap(start, size);
  sdm_sigbus_release();
}

size_t sdm_mapping_safe_span(const void *to) {
  if (!atomic_load_explicit(&sdm_mapping_on_btrfs, memory_order_relaxed)) return INT32_MAX;
  return page_size - ((uintptr_t)to & (page_size - 1));
}

void *sdm_mapping_copy_spans(void *to, const void *from, size_t size) {
  const char *rest = from;
  for (size_t span; (span = sdm_mapping_safe_span(to)) < size; rest += span, size -= span) {
    to = mempcpy(to, rest, span);
  }
  return mempcpy(to, rest, size);
}
