#include "table/sort.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "table/tree.h"

enum { RUN_MAX = SDM_TABLE_STEP / SDM_TABLE_ENTRY_COST };

typedef struct item {
  uint64_t key; /* its position in the heap */
  uint32_t slot;
  uint32_t key_size : 31, ends_run : 1;
} item;

typedef struct run { /* the remaining items of a sorted series */
  uint64_t head[2];  /* the first key's bytes after the prefix, which decide most comparisons */
  const item *first;
} run;

typedef struct queue { /* a binary heap with the lowest key first */
  run *runs;
  size_t count, capacity;
} queue;

struct sdm_table_sort {
  const uint8_t *heap; /* set by each step, since the file may have been mapped again */
  uint64_t seed;
  uint64_t position, end; /* of the entries that are in no run yet */
  uint64_t checked;       /* the heap has only gaps from `end` to here */
  item *items;
  size_t count, capacity;
  item prefix; /* of all keys that have been read */
  queue sorted;
  item unsorted[RUN_MAX]; /* These three are for sorting the keys of one step. */
  run singles[RUN_MAX], spare[RUN_MAX / 2];
};

static sdm_table_key key_of(const sdm_table_sort *s, const item *i) {
  return (sdm_table_key){s->heap + i->key, i->key_size};
}

static uint64_t word_at(sdm_table_key key, size_t at) {
  if (at + 8 <= key.size) return sdm_get64(key.bytes + at);
  uint64_t word = 0;
  for (size_t i = at; i < key.size; i++) word |= (uint64_t)key.bytes[i] << (56 - 8 * (i - at));
  return word;
}

static run run_from(const sdm_table_sort *s, const item *first) {
  sdm_table_key key = key_of(s, first);
  size_t at = s->prefix.key_size;
  return (run){{word_at(key, at), word_at(key, at + 8)}, first};
}

static inline bool precedes(const sdm_table_sort *s, run a, run b) {
  bool is_tie = a.head[0] == b.head[0];
  uint64_t ours = is_tie ? a.head[1] : a.head[0], theirs = is_tie ? b.head[1] : b.head[0];
  if (ours != theirs) return ours < theirs;
  return sdm_table_compare(key_of(s, a.first), key_of(s, b.first)) < 0;
}

/* Fills the free place `at`, or one above it. */
static void place(const sdm_table_sort *s, queue *q, size_t at, run r) {
  for (; at > 0 && precedes(s, r, q->runs[(at - 1) / 2]); at = (at - 1) / 2) {
    q->runs[at] = q->runs[(at - 1) / 2];
  }
  q->runs[at] = r;
}

/* The successor usually belongs near the bottom, so going there first saves comparisons. */
static const item *take_lowest(const sdm_table_sort *s, queue *q) {
  const item *lowest = q->runs[0].first;
  run next = lowest->ends_run ? q->runs[--q->count] : run_from(s, lowest + 1);
  size_t at = 0;
  for (size_t child = 1; child < q->count; child = 2 * at + 1) {
    if (child + 1 < q->count) child += precedes(s, q->runs[child + 1], q->runs[child]);
    q->runs[at] = q->runs[child];
    at = child;
  }
  place(s, q, at, next);
  return lowest;
}

/* A merge sort, which takes one comparison for each key if they are already in order. */
static void sort_singles(sdm_table_sort *s, run *runs, size_t count) {
  size_t half = count / 2;
  if (half > 1) sort_singles(s, runs, half);
  if (count - half > 1) sort_singles(s, runs + half, count - half);
  if (half == 0 || precedes(s, runs[half - 1], runs[half])) return;

  const run *left = memcpy(s->spare, runs, half * sizeof *runs), *left_end = left + half;
  const run *right = runs + half, *right_end = runs + count;
  while (left < left_end && right < right_end) {
    *runs++ = precedes(s, *right, *left) ? *right++ : *left++;
  }
  while (left < left_end) *runs++ = *left++;
}

/* A shorter prefix changes the heads, but not the order of the runs. */
static void shorten_prefix(sdm_table_sort *s, const item *added) {
  if (s->prefix.key == 0) s->prefix = *added;
  size_t size = 0,
         most = added->key_size < s->prefix.key_size ? added->key_size : s->prefix.key_size;
  while (size < most && s->heap[added->key + size] == s->heap[s->prefix.key + size]) size++;
  if (size == s->prefix.key_size) return;
  s->prefix.key_size = size & INT32_MAX;
  for (size_t i = 0; i < s->sorted.count; i++) {
    s->sorted.runs[i] = run_from(s, s->sorted.runs[i].first);
  }
}

void sdm_table_sort_drop(sdm_table_sort **sort) {
  if (!*sort) return;
  sdm_free((*sort)->items);
  sdm_free((*sort)->sorted.runs);
  sdm_free(*sort);
  *sort = NULL;
}

static sdm_table_sort *begin(const sdm_table_file *f) {
  sdm_table_sort *s = sdm_calloc(1, sizeof *s);
  if (!s) return NULL;
  s->seed = f->header.seed;
  s->end = s->checked = f->state.heap_used;
  s->capacity = f->state.keys + f->state.extended;
  s->items = sdm_malloc((s->capacity + 1) * sizeof *s->items); /* Zeroing would take too long. */
  if (!s->items) sdm_table_sort_drop(&s);
  return s;
}

/* Every change to a key appends an entry, whereas leaves add only gaps. */
static bool is_current(sdm_table_file *f, sdm_table_sort *s) {
  if (s->seed != f->header.seed) return false;
  while (s->checked < f->state.heap_used) {
    sdm_table_entry e;
    if (sdm_table_entry_at(f, s->checked, &e) != 0 || e.partition != SDM_TABLE_GAP) return false;
    s->checked += e.size;
  }
  return true;
}

/* Adds the keys of the next few entries to `unsorted`, each as a run of its own. */
static int read_group(sdm_table_file *f, sdm_table_sort *s, size_t *keys, uint64_t *work) {
  sdm_table_entry group[SDM_TABLE_GROUP];
  const void *slots[SDM_TABLE_GROUP];
  uint64_t hashes[SDM_TABLE_GROUP];
  int count = 0;
  while (count < SDM_TABLE_GROUP && s->position < s->end && *work < SDM_TABLE_STEP) {
    sdm_table_entry *e = &group[count];
    if (sdm_table_entry_at(f, s->position, e) != 0) return SDM_CORRUPT;
    s->position += e->size;
    *work += SDM_TABLE_ENTRY_COST + e->size;
    if (!sdm_table_entry_is_listed(e)) continue;
    hashes[count] = sdm_table_hash(f, e->key, (size_t)e->key_size);
    slots[count] = sdm_table_home_hashed(f, hashes[count]);
    count++;
  }
  sdm_table_prefetch_all(slots, count);
  for (int i = 0; i < count; i++) {
    uint32_t slot = 0;
    int rc = sdm_table_slot_with(f, &group[i], hashes[i], &slot);
    if (rc < 0) return rc;
    if (rc == 0) continue;
    sdm_table_key key = sdm_table_key_of(&group[i]);
    item *added = &s->unsorted[(*keys)++];
    *added = (item){(uint64_t)(key.bytes - f->heap), slot, key.size & INT32_MAX, .ends_run = 1};
    shorten_prefix(s, added);
  }
  return 0;
}

static int add_run(sdm_table_file *f, sdm_table_sort *s, uint64_t *work) {
  size_t keys = 0;
  while (s->position < s->end && *work < SDM_TABLE_STEP) {
    if (read_group(f, s, &keys, work) != 0) return SDM_CORRUPT;
  }
  if (keys == 0) return 0;
  if (keys > s->capacity - s->count) return sdm_table_file_corrupt(f);
  run *runs = sdm_grown(s->sorted.runs, s->sorted.count, &s->sorted.capacity, sizeof *runs);
  if (!runs) return sdm_no_memory();
  s->sorted.runs = runs;

  item *items = &s->items[s->count];
  for (size_t i = 0; i < keys; i++) s->singles[i] = run_from(s, &s->unsorted[i]);
  sort_singles(s, s->singles, keys);
  for (size_t i = 0; i < keys; i++) {
    items[i] = *s->singles[i].first;
    items[i].ends_run = i == keys - 1;
  }
  s->count += keys;
  place(s, &s->sorted, s->sorted.count++, run_from(s, items));
  return 0;
}

/* It skips the keys up to `last`, which another process has added. */
static int add_leaf(sdm_table_file *f, sdm_table_sort *s, sdm_table_key *last, uint64_t *work) {
  sdm_table_key keys[SDM_TABLE_LEAF_KEYS];
  const void *upcoming[SDM_TABLE_LEAF_KEYS];
  sdm_node leaf = {0};
  int taken = 0;
  while (taken < SDM_TABLE_LEAF_KEYS && s->sorted.count > 0) {
    const item *i = take_lowest(s, &s->sorted);
    const item *later = i->ends_run || i[1].ends_run ? i : i + 2;
    upcoming[taken++] = s->heap + later->key + s->prefix.key_size;
    *work += SDM_TABLE_ENTRY_COST + i->key_size;
    if (last->bytes && sdm_table_compare(key_of(s, i), *last) <= 0) continue;
    last->bytes = NULL;
    keys[leaf.count] = key_of(s, i);
    sdm_node_item(&leaf, leaf.count++)[SDM_ITEM_SLOT] = i->slot;
  }
  sdm_table_prefetch_all(upcoming, taken);
  if (leaf.count == 0) return 0;
  sdm_node_set_keys(&leaf, keys);
  int rc = sdm_table_append_leaf(f, &leaf, keys[0]);
  return rc == 0 ? sdm_table_commit(f) : rc;
}

static int step(sdm_table_file *f, sdm_table_sort *s) {
  sdm_table_key last;
  uint64_t work = 0;
  s->heap = f->heap;
  int rc = sdm_table_last_key(f, &last);
  if (rc == 0) rc = add_run(f, s, &work);
  while (rc == 0 && work < SDM_TABLE_STEP && s->sorted.count > 0) rc = add_leaf(f, s, &last, &work);
  if (rc != 0) return rc;
  bool is_done = s->position >= s->end && s->sorted.count == 0;
  if (is_done) f->state.tree.order = SDM_TABLE_ORDERED;
  rc = sdm_table_commit(f);
  return rc == 0 ? is_done : rc;
}

int sdm_table_sort_step(sdm_table_file *f, sdm_table_sort **sort) {
  if (*sort && !is_current(f, *sort)) sdm_table_sort_drop(sort);
  if (!*sort) *sort = begin(f);
  int rc = *sort ? step(f, *sort) : sdm_no_memory();
  if (rc != 0) sdm_table_sort_drop(sort);
  return rc;
}
