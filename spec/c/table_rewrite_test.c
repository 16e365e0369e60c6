/* Rewrites of an ordered table that take many steps, while keys change and spans open and end. */
#include "store_fixture.h"
#include "table/cursor.h"
#include "table/rewrite.h"
#include "table/sort.h"
#include "table/span.h"
#include "table/versions.h"

enum { KEYS = 6000, KEY_BYTES = 5 };

static store_fixture fixture;
static uint32_t newest[KEYS], published[KEYS]; /* 0 if the key is absent */

static uint32_t draw(uint32_t limit) {
  static uint64_t state = 1;
  state = state * 6364136223846793005u + 1442695040888963407u;
  return (uint32_t)(state >> 33) % limit;
}

static const uint8_t *name_of(uint32_t key) {
  static char name[16];
  snprintf(name, sizeof name, "%05u", key);
  return (const uint8_t *)name;
}

static sdm_table_file *create(void) {
  char path[4096];
  sdm_table_header h = {
      .partitions = 1, .home = {SDM_MURMUR2, 1}, .slot_count = 2 * KEYS, .heap_limit = 16 << 20};
  sdm_table_file *f = NULL;
  snprintf(path, sizeof path, "%s/table", fixture.store->env.root);
  must(sdm_table_file_create(sdm_fs_posix(), path, &h, &f));
  f->state.tree.order = SDM_TABLE_ORDERED;
  must(sdm_table_commit(f));
  return f;
}

static sdm_table_file *start(void) {
  store_open(&fixture, (sdm_store_options){0});
  memset(newest, 0, sizeof newest);
  memset(published, 0, sizeof published);
  sdm_table_file *f = create();
  CHECK(sdm_table_clear_slots(f) == 1);
  return f;
}

static void finish(sdm_table_file *f) {
  sdm_table_file_unref(f);
  store_remove(&fixture);
}

static void put(sdm_table_file *f, uint32_t key, uint32_t value, const sdm_table_place *place) {
  sdm_table_entry e = {name_of(key), (const uint8_t *)&value, KEY_BYTES,
                       .value_size = value ? 4 : -1};
  CHECK(sdm_table_add_version(f, &e, place) == 0);
  must(sdm_table_commit(f));
  newest[key] = value;
  if (!f->state.span.is_open) published[key] = value;
}

static void check_order(sdm_table_file *f) {
  sdm_table_cursor cursor = {0};
  sdm_table_seek seek = {0};
  sdm_table_entry e;
  for (uint32_t key = 0; key < KEYS; key++) {
    if (published[key] == 0) continue;
    CHECK(sdm_table_cursor_next(f, &cursor, &seek, &e) == 1);
    CHECK(memcmp(e.key, name_of(key), KEY_BYTES) == 0);
    CHECK(e.value_size == 4 && memcmp(e.value, &published[key], 4) == 0);
    seek.start = sdm_table_key_of(&e);
  }
  CHECK(sdm_table_cursor_next(f, &cursor, &seek, &e) == 0);
}

static void toggle_span(sdm_table_file *f) {
  memcpy(published, newest, sizeof published);
  must(f->state.span.is_open ? sdm_table_end_span(f) : sdm_table_begin_span(f));
  must(sdm_table_commit(f));
}

/* Runs of deletions empty whole leaves, sometimes the last of a partial tree. */
static void change_keys(sdm_table_file *f) {
  if (draw(4) == 0) toggle_span(f);
  for (int i = 0; i < 150; i++) put(f, draw(KEYS), draw(8), NULL);
  uint32_t first = draw(KEYS - 120), count = draw(4) == 0 ? 120 : 0;
  for (uint32_t i = 0; i < count; i++) put(f, first + i, 0, NULL);
}

TEST(a_tree_that_is_copied_in_steps_has_the_published_keys) {
  sdm_table_file *from = start();
  int partial_steps = 0, inherited_spans = 0;
  for (uint32_t key = 0; key < KEYS; key++) put(from, key, 1, NULL);
  for (int round = 0; round < 100; round++) {
    sdm_table_file *to = create();
    int rc;
    while ((rc = sdm_table_rewrite_step(from, to)) == 0) {
      partial_steps += to->state.tree.order == SDM_TABLE_CONVERTING && to->state.tree.height > 0;
      change_keys(from);
      must(sdm_table_read_state(to, &to->state)); /* As another process would. */
      must(sdm_table_load(to));
    }
    CHECK(rc == 1);
    inherited_spans += to->state.span.is_open;
    check_order(to);
    sdm_table_file_unref(from);
    from = to;
  }
  CHECK(partial_steps > 100 && inherited_spans > 10);
  finish(from);
}

/* Two processes take turns at random, and each is killed now and then. */
TEST(a_tree_that_is_sorted_in_steps_has_the_keys_that_changed_meanwhile) {
  int partial_changes = 0;
  for (int round = 0; round < 40; round++) {
    sdm_table_file *f = start();
    sdm_table_sort *sorts[2] = {0};
    int rc;
    f->state.tree.order = SDM_TABLE_CONVERTING;
    toggle_span(f);
    for (uint32_t key = 0; key < KEYS; key++) put(f, key, draw(8), NULL);
    while ((rc = sdm_table_sort_step(f, &sorts[draw(2)])) == 0) {
      if (draw(16) == 0) sdm_table_sort_drop(&sorts[draw(2)]);
      if (draw(10) != 0) continue;
      partial_changes += f->state.tree.height > 0;
      change_keys(f);
    }
    CHECK(rc == 1);
    if (f->state.span.is_open) toggle_span(f);
    check_order(f);
    for (int i = 0; i < 2; i++) sdm_table_sort_drop(&sorts[i]);
    finish(f);
  }
  CHECK(partial_changes > 10);
}

TEST(a_file_with_a_deferred_commit_cannot_be_continued) {
  sdm_table_file *f = start();
  must(sdm_table_defer_commit(f));
  CHECK(sdm_table_load(f) == SDM_CORRUPT);
  finish(f);
}

TEST(a_write_searches_again_if_its_place_is_outdated) {
  sdm_table_file *f = start();
  sdm_table_place place;
  for (uint32_t between = 2; between-- > 0;) { /* The key is added meanwhile, and then deleted. */
    must(sdm_table_locate(f, name_of(7), KEY_BYTES, &place));
    CHECK(sdm_table_place_is_current(f, &place));
    put(f, 7, between, NULL);
    put(f, 7, 9, &place);
    CHECK(f->state.keys == 1 && f->state.slots_used == 1);
    check_order(f);
  }
  finish(f);
}
