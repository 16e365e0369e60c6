/* One request fills a run of blocks, each readable as soon as it arrives. Runs grow while reading
** is sequential, and reading the first block of a run starts the next one. */
#include "remote/block_cache.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "os/thread.h"
#include "remote/lines.h"

enum { BLOCK = 256 << 10, BLOCKS = 128, RUN_MAX = 48, THREADS_MAX = 8 };
enum { UNREAD_MAX = 2 * RUN_MAX, UNREAD_MS = 10000 };
enum { HELD_MAX = 80, PIN_MS = 1000, STALL_MS = 10 };
enum { FAILURE_MS = 1000, REPORTED_MS = 10 }; /* a failure waits for the readers that poll for it */
enum { LIFETIME_MS = 300000 };                /* so that a repaired object is fetched again */

enum { LOADED = 1 }; /* a fetch has completed in the calling thread */

typedef enum block_state { EMPTY, LOADING, READY, FAILED } block_state;

typedef struct block {
  block_state state;
  uint64_t object, used; /* `used` orders the blocks for eviction */
  int64_t index, loaded_ms, expires_ms, pinned_until_ms;
  uint64_t call; /* the last one that asked for it */
  int run;       /* the length of the run that loaded it */
  bool unread;   /* evicting it would waste a download */
  bool wanted;   /* a read has asked for it, rather than only readahead */
  bool starts_next_run;
  uint8_t *data; /* a sdm_failure if FAILED */
} block;

typedef struct cache {
  uint32_t fork_count;
  sdm_mutex lock;
  sdm_cond changed;
  uint64_t clock;
  int threads;
  int64_t loaded_ms; /* of the latest block */
  bool ended_a_scan; /* the next object is probably scanned too */
  block blocks[BLOCKS];
} cache;

typedef struct run {
  cache *cache;
  sdm_cached_object object;
  int64_t position, size, received;
  int count, finished;
  block *blocks[RUN_MAX];
} run;

typedef struct reading {
  cache *cache;
  const sdm_cached_object *object;
  uint64_t call; /* 0 if it waits */
} reading;

static cache *_Atomic current;

/* A forked child starts afresh, since its copy may be locked or waiting for threads. The cache
** outlives any allocator that the program installs. */
static cache *get_cache(void) {
  cache *c = current;
  if (c && c->fork_count == sdm_fork_count()) return c;
  cache *fresh = calloc(1, sizeof *fresh);
  if (fresh && sdm_cond_init(&fresh->changed) == 0) {
    fresh->fork_count = sdm_fork_count();
    sdm_mutex_init(&fresh->lock);
    if (atomic_compare_exchange_strong(&current, &c, fresh)) return fresh;
  }
  free(fresh);
  return c && c->fork_count == sdm_fork_count() ? c : NULL;
}

/* A reader may skip a lost object, so only a tier that returns its marker can prove the loss. */
static int check_reachable(sdm_remote *remote, const char *url) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_object_get(&(sdm_objects){.remote = remote}, NULL, SDM_TIER_MARKER, 4096, &text);
  if (rc == 0) rc = sdm_lines_open(&(sdm_lines){0}, (char *)text.data, text.size, "sediment-tier");
  sdm_buf_free(&text);
  if (rc != SDM_NOT_FOUND && rc != SDM_CORRUPT) return rc;
  return sdm_fail(SDM_UNAVAILABLE, "%s has no valid " SDM_TIER_MARKER, url);
}

static int fetch(const sdm_cached_object *o, sdm_object_request *r, const int64_t *received) {
  char url[SDM_URL_MAX + 1];
  sdm_object_request stat = {SDM_OBJECT_STAT, .key = o->key};
  r->key = o->key;
  int rc = sdm_remote_request(o->remote, r);
  if (rc != SDM_NOT_FOUND && (rc != 0 || *received == r->size)) return rc;
  sdm_remote_url(o->remote, url);
  if ((rc = check_reachable(o->remote, url)) == 0) rc = sdm_remote_request(o->remote, &stat);
  if (rc == SDM_NOT_FOUND) return sdm_fail(SDM_CORRUPT, "%s/%s is missing", url, o->key);
  if (rc != 0) return rc;
  if (stat.size < o->size) return sdm_fail(SDM_CORRUPT, "%s/%s is truncated", url, o->key);
  return sdm_fail(SDM_UNAVAILABLE, "%s/%s: the response was incomplete", url, o->key);
}

static void finish_block(run *r, block_state state) {
  block *b = r->blocks[r->finished++];
  sdm_mutex_lock(&r->cache->lock);
  b->state = state == FAILED && !b->wanted ? EMPTY : state;
  b->loaded_ms = r->cache->loaded_ms = sdm_monotonic_ms();
  b->expires_ms = b->loaded_ms + (state == FAILED ? FAILURE_MS : LIFETIME_MS);
  sdm_cond_broadcast(&r->cache->changed);
  sdm_mutex_unlock(&r->cache->lock);
}

static int fill_blocks(void *context, const void *bytes, size_t size) {
  run *r = context;
  for (const uint8_t *p = bytes, *end = p + size; p < end && r->finished < r->count;) {
    int64_t at = r->received % BLOCK, n = sdm_min(end - p, BLOCK - at);
    memcpy(r->blocks[r->finished]->data + at, p, (size_t)n);
    p += n;
    r->received += n;
    if (at + n == BLOCK || r->received == r->size) finish_block(r, READY);
  }
  return 0;
}

static void *load(void *argument) {
  run *r = argument;
  sdm_object_request request = {SDM_OBJECT_GET, .position = r->position, .size = r->size,
                                .sink = fill_blocks, .context = r};
  sdm_failure failure = {0};
  sdm_failure_note(&failure, fetch(&r->object, &request, &r->received));
  for (block_state state = FAILED; r->finished < r->count; state = EMPTY) {
    memcpy(r->blocks[r->finished]->data, &failure, sizeof failure);
    finish_block(r, state);
  }
  sdm_mutex_lock(&r->cache->lock);
  r->cache->threads--;
  sdm_cond_broadcast(&r->cache->changed);
  sdm_mutex_unlock(&r->cache->lock);
  sdm_remote_unref(r->object.remote);
  sdm_free(r);
  return NULL;
}

static block *find(cache *c, uint64_t object, int64_t index) {
  for (block *b = c->blocks; b < c->blocks + BLOCKS; b++) {
    if (b->state == EMPTY || b->object != object || b->index != index) continue;
    if (b->state == LOADING || sdm_monotonic_ms() < b->expires_ms) return b;
    b->state = EMPTY;
  }
  return NULL;
}

static bool is_pinned(const block *b, int64_t now) {
  return b->state != EMPTY && now < b->pinned_until_ms;
}

/* Readahead never displaces other readahead, or many readers would download everything twice. */
static block *evict(const reading *by, bool needed) {
  cache *c = by->cache;
  block *best = NULL;
  uint64_t best_rank = UINT64_MAX;
  int64_t now = sdm_monotonic_ms(), unread = 0;
  for (block *b = c->blocks; b < c->blocks + BLOCKS; b++) {
    bool awaited = b->state != EMPTY && b->unread && now - b->loaded_ms < UNREAD_MS;
    bool held = is_pinned(b, now) || (b->state != EMPTY && by->call && b->call == by->call);
    uint64_t rank = b->state == EMPTY ? 0 : b->used + (held ? 2 : awaited) * c->clock;
    unread += awaited || b->state == LOADING;
    if (b->state == LOADING || rank >= best_rank || (!needed && (held || awaited))) continue;
    best = b;
    best_rank = rank;
  }
  return needed || unread < UNREAD_MAX ? best : NULL;
}

static int claim_blocks(const reading *by, run *r, int64_t first, int length, bool needed) {
  cache *c = r->cache;
  for (int64_t i = first; i < first + length && i * BLOCK < r->object.size; i++) {
    block *b = find(c, r->object.id, i) ? NULL : evict(by, needed && i == first);
    if (!b) break;
    if (!b->data && !(b->data = malloc(BLOCK))) return sdm_no_memory();
    *b = (block){LOADING, r->object.id, ++c->clock, i, .run = length, .data = b->data};
    b->unread = true;
    b->wanted = needed && i == first;
    b->call = b->wanted ? by->call : 0;
    r->blocks[r->count++] = b;
  }
  if (r->count > 1) r->blocks[0]->starts_next_run = true;
  return 0;
}

/* For a process that cannot start threads. It releases the lock meanwhile. */
static int load_in_place(run *r) {
  cache *c = r->cache;
  sdm_remote_ref(r->object.remote);
  c->threads++;
  sdm_mutex_unlock(&c->lock);
  load(r);
  sdm_mutex_lock(&c->lock);
  return LOADED;
}

/* Does nothing if all threads are busy. Returns 0, LOADED or an error. */
static int start_run(const reading *by, int64_t first, int length, bool needed) {
  cache *c = by->cache;
  const sdm_cached_object *o = by->object;
  sdm_thread thread;
  if (c->threads >= THREADS_MAX) return 0;
  run *r = sdm_calloc(1, sizeof *r);
  if (!r) return sdm_no_memory();
  *r = (run){.cache = c, .object = *o, .position = first * BLOCK};
  int rc = claim_blocks(by, r, first, (int)sdm_min(length, RUN_MAX), needed);
  r->size = sdm_min((int64_t)r->count * BLOCK, o->size - r->position);
  bool claimed = rc == 0 && r->count > 0;
  if (claimed && sdm_thread_start(&thread, load, r) == 0) {
    sdm_remote_ref(o->remote); /* The thread needs the lock before it can drop this. */
    sdm_thread_join_within(&thread, 0);
    c->threads++;
    return 0;
  }
  if (claimed && needed) return load_in_place(r);
  for (int i = 0; i < r->count; i++) r->blocks[i]->state = EMPTY;
  sdm_free(r);
  return rc;
}

static int request_block(const reading *r, int64_t index) {
  cache *c = r->cache;
  const sdm_cached_object *o = r->object;
  block *before = find(c, o->id, index - 1);
  int length = before ? before->run * 4 : 1;
  if (index == 0 && c->ended_a_scan && o->size > 4 * BLOCK) {
    length = RUN_MAX;
    c->ended_a_scan = false;
  }
  return start_run(r, index, length, true);
}

static void mark_read(const reading *r, block *b) {
  cache *c = r->cache;
  const sdm_cached_object *o = r->object;
  int64_t next = b->index + 1;
  b->used = ++c->clock;
  b->unread = false;
  if (next * BLOCK >= o->size && b->run > 4) c->ended_a_scan = true;
  if (!b->starts_next_run) return;
  b->starts_next_run = false;
  while (find(c, o->id, next)) next++;
  start_run(r, next, b->run * 4, false);
}

static void expire_within(block *b, int64_t ms) {
  b->expires_ms = sdm_min(b->expires_ms, sdm_monotonic_ms() + ms);
}

/* A call that will be repeated needs all its blocks at once, so it pins them. Many such calls
** could still evict each other's blocks for ever, so the fuller the cache is, the more blocks a
** call must already have to fetch another. */
static int postpone(const reading *r, int64_t index, bool loading) {
  cache *c = r->cache;
  int64_t now = sdm_monotonic_ms(), held = 0, others = 0;
  for (const block *b = c->blocks; b < c->blocks + BLOCKS; b++) {
    held += b->state != EMPTY && b->call == r->call;
    others += b->call != r->call && is_pinned(b, now);
  }
  if (held > HELD_MAX) {
    return sdm_fail(SDM_TOO_LARGE,
                    "%s has a batch or a corrupt range too large to fetch without blocking",
                    r->object->key);
  }
  bool stalled = c->threads == 0 && now - c->loaded_ms > STALL_MS;
  bool admitted = stalled || others < sdm_min(24 + 8 * held, BLOCKS - held);
  int rc = !loading && admitted ? request_block(r, index) : 0;
  for (block *b = c->blocks; b < c->blocks + BLOCKS; b++) {
    if (b->call == r->call) b->pinned_until_ms = now + PIN_MS;
  }
  if (rc != 0) return rc;
  return sdm_fail(SDM_WOULD_BLOCK, "%s must be fetched from the remote tier", r->object->key);
}

/* A read that waits reports only a fetch that failed meanwhile: the tier may be back since. */
static int read_blocks(const reading *r, uint8_t *to, int64_t at, int64_t end) {
  cache *c = r->cache;
  for (int64_t awaited = -1; at < end;) {
    block *b = find(c, r->object->id, at / BLOCK);
    if (b && b->state == FAILED && !r->call && at != awaited) {
      b->state = EMPTY;
      b = NULL;
    }
    if (b) {
      b->wanted = true;
      b->call = r->call;
      b->pinned_until_ms = 0;
    }
    if (b && b->state == FAILED) {
      expire_within(b, REPORTED_MS);
      return sdm_failure_tell((sdm_failure *)b->data);
    }
    if (b && b->state == READY) {
      int64_t n = sdm_min(end - at, BLOCK - at % BLOCK);
      to = mempcpy(to, b->data + at % BLOCK, (size_t)n);
      at += n;
      mark_read(r, b);
      continue;
    }
    int rc = r->call ? postpone(r, at / BLOCK, b != NULL) : b ? 0 : request_block(r, at / BLOCK);
    if (rc < 0) return rc;
    awaited = at;
    if (rc != LOADED) sdm_cond_wait(&c->changed, &c->lock, 1000);
  }
  return 0;
}

typedef struct destination {
  uint8_t *bytes;
  int64_t size;
} destination;

static int copy_out(void *context, const void *bytes, size_t size) {
  destination *d = context;
  memcpy(d->bytes + d->size, bytes, size);
  d->size += (int64_t)size;
  return 0;
}

static int read_cached(const sdm_cached_object *o, void *bytes, size_t size, int64_t position,
                       uint64_t *call) {
  cache *c = get_cache();
  if (!c) return sdm_no_memory();
  sdm_mutex_lock(&c->lock);
  if (call && !*call) *call = ++c->clock;
  int rc =
      read_blocks(&(reading){c, o, call ? *call : 0}, bytes, position, position + (int64_t)size);
  sdm_mutex_unlock(&c->lock);
  return rc;
}

int sdm_block_cache_read(const sdm_cached_object *o, void *bytes, size_t size, int64_t position) {
  if (!sdm_remote_is_directory(o->remote)) return read_cached(o, bytes, size, position, NULL);
  destination d = {bytes, 0}; /* The page cache does the job. */
  sdm_object_request r = {SDM_OBJECT_GET, .position = position, .size = (int64_t)size,
                          .sink = copy_out, .context = &d};
  return fetch(o, &r, &d.size);
}

int sdm_block_cache_try(const sdm_cached_object *o, void *bytes, size_t size, int64_t position,
                        uint64_t *call) {
  return read_cached(o, bytes, size, position, call);
}

void sdm_block_cache_expire(uint64_t id, int64_t ms) {
  cache *c = current ? get_cache() : NULL;
  if (!c) return;
  sdm_mutex_lock(&c->lock);
  for (block *b = c->blocks; b < c->blocks + BLOCKS; b++) {
    if (b->object == id && b->state == READY) expire_within(b, ms);
  }
  sdm_mutex_unlock(&c->lock);
}
