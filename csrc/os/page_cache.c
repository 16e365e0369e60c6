#include "os/page_cache.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* The kernel skips pages under writeback and large folios that cross the edge of the range, so
** each eviction also covers what the previous ones may have left. */
enum { STEP = 4 << 20, OVERLAP = 64 << 20 };

static int descriptor_of(const sdm_file *f) {
  return f->fs->descriptor ? f->fs->descriptor(f) : -1;
}

static void activate(sdm_cache_guard *g, int fd) {
  g->fd = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  g->active = g->fd >= 0;
}

static bool extend(sdm_cache_guard *g, int64_t size, bool cached) {
  g->page_size = sysconf(_SC_PAGESIZE);
  size_t pages = (size_t)((size + g->page_size - 1) / g->page_size);
  if (pages <= g->cached.size) return true;
  if (sdm_buf_reserve(&g->cached, pages - g->cached.size) < 0) return false;
  memset(g->cached.data + g->cached.size, cached, pages - g->cached.size);
  g->cached.size = pages;
  return true;
}

/* To a user who may not write the file, mincore reports every page as cached. */
void sdm_cache_guard_reads(sdm_cache_guard *g, sdm_file *f, int64_t size) {
  int fd = descriptor_of(f);
  sdm_cache_guard_end(g);
  if (fd < 0 || size <= 0 || size > UINT32_MAX || !extend(g, size, true)) return;
  void *map = mmap(NULL, (size_t)size, PROT_NONE, MAP_SHARED, fd, 0);
  if (map == MAP_FAILED) return;
  /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): extend has allocated it */
  if (mincore(map, (size_t)size, g->cached.data) == 0 && memchr(g->cached.data, 0, g->cached.size))
    activate(g, fd);
  munmap(map, (size_t)size);
}

bool sdm_cache_was_cold(const sdm_cache_guard *g, int64_t position) {
  if (!g->active) return false;
  size_t page = (size_t)(position / g->page_size);
  return page < g->cached.size && !(g->cached.data[page] & 1);
}

static void evict(const sdm_cache_guard *g, int64_t from, int64_t to) {
  int64_t pages = (int64_t)g->cached.size,
          end = to / g->page_size < pages ? to / g->page_size : pages;
  for (int64_t page = from > 0 ? from / g->page_size : 0; page < end; page++) {
    int64_t first = page;
    while (page < end && !(g->cached.data[page] & 1)) page++;
    if (page > first)
      posix_fadvise(g->fd, first * g->page_size, (page - first) * g->page_size,
                    POSIX_FADV_DONTNEED);
  }
}

void sdm_cache_passed(sdm_cache_guard *g, int64_t position) {
  if (!g->active || position - g->evicted < STEP) return;
  evict(g, g->evicted - OVERLAP, position);
  g->evicted = position;
}

/* Waiting for the writeback here would consume an I/O error that the later fsync must report. */
void sdm_cache_written(sdm_cache_guard *g, sdm_file *f, int64_t position, size_t size, bool cold) {
  int fd = descriptor_of(f);
  if (fd < 0 || size == 0) return;
  sync_file_range(fd, position, (off_t)size, SYNC_FILE_RANGE_WRITE);
  if (extend(g, position + (int64_t)size, !cold) && cold && !g->active) activate(g, fd);
  sdm_cache_passed(g, position);
}

void sdm_cache_guard_end(sdm_cache_guard *g) {
  if (g->active) {
    evict(g, 0, INT64_MAX);
    close(g->fd);
  }
  sdm_buf_free(&g->cached);
  *g = (sdm_cache_guard){0};
}

void sdm_cache_evict(sdm_file *f) {
  if (descriptor_of(f) >= 0) posix_fadvise(descriptor_of(f), 0, 0, POSIX_FADV_DONTNEED);
}
