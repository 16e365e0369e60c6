#include "cleaner/offset_map.h"
#include "test.h"

static struct sdm_hash128 key(int64_t i) { return sdm_hash128(&i, sizeof i); }

TEST(the_map_fills_its_whole_budget) {
  static const size_t budgets[] = {48, 65536, 65540, 3000000, 9 << 20};
  for (size_t i = 0; i < sizeof budgets / sizeof *budgets; i++) {
    sdm_offset_map m;
    int64_t count = 0, slots = (int64_t)(budgets[i] / sizeof(sdm_offset_slot));
    CHECK_INT(sdm_offset_map_init(&m, budgets[i], 0.75), 0);
    while (sdm_offset_map_put(&m, key(count), count)) count++;
    CHECK_INT(count, slots * 3 / 4);
    for (int64_t k = 0; k <= count; k++)
      CHECK_INT(sdm_offset_map_get(&m, key(k)), k < count ? k : -1);
    sdm_offset_map_free(&m);
  }
}

TEST(the_marks_of_a_full_map_take_at_most_a_32nd_more) {
  enum { BUDGET = 1 << 16, BITS = BUDGET / 32 * 8 };
  for (int64_t to = BITS - 1; to <= BITS; to++) {
    sdm_offset_map m;
    CHECK_INT(sdm_offset_map_init(&m, BUDGET, 0.75), 0);
    sdm_offset_map_mark(&m, 0, to);
    CHECK_INT(m.marked_to, to < BITS ? to : 0);
    sdm_offset_map_free(&m);
  }
}

TEST(a_reserved_map_needs_no_growth_and_stays_within_its_budget) {
  enum { BUDGET = 32 << 20, KEYS = 200000 };
  sdm_offset_map m;
  CHECK_INT(sdm_offset_map_init(&m, BUDGET, 0.9), 0);
  sdm_offset_map_reserve(&m, KEYS);
  CHECK(m.limit >= KEYS && m.bytes < BUDGET);
  sdm_offset_map_reserve(&m, 1e30);
  CHECK_INT(m.bytes, BUDGET);
  sdm_offset_map_free(&m);
}

TEST(marks_are_the_latest_offsets) {
  enum { FROM = 1001, TO = 3000 };
  sdm_offset_map m;
  int64_t keys[TO], next = FROM - 1;
  test_random random = {1};
  CHECK_INT(sdm_offset_map_init(&m, 1 << 20, 0.9), 0);
  for (int64_t offset = FROM; offset < TO; offset++) {
    keys[offset] = (int64_t)test_random_below(&random, 300);
    CHECK(sdm_offset_map_put(&m, key(keys[offset]), offset));
  }
  sdm_offset_map_mark(&m, FROM, TO);
  for (int64_t offset = FROM; offset < TO; offset++) {
    if (sdm_offset_map_get(&m, key(keys[offset])) != offset) continue;
    next = sdm_offset_map_next_marked(&m, next + 1, TO);
    CHECK_INT(next, offset);
  }
  CHECK_INT(sdm_offset_map_next_marked(&m, TO, TO), TO);
  sdm_offset_map_free(&m);
}

TEST(a_hole_is_an_unmarked_offset_before_a_marked_one) {
  enum { FROM = 10, MISSING = 100, END = 200, TO = 300 };
  sdm_offset_map m;
  CHECK_INT(sdm_offset_map_init(&m, 1 << 20, 0.9), 0);
  CHECK(!sdm_offset_map_has_hole(&m, 0, TO));
  for (int64_t offset = FROM; offset < END; offset++) {
    if (offset != MISSING) CHECK(sdm_offset_map_put(&m, key(offset), offset));
  }
  sdm_offset_map_mark(&m, FROM, TO);
  for (int64_t from = 0; from <= TO + 70; from++) {
    for (int64_t to = from; to <= TO + 70; to++)
      CHECK_INT(sdm_offset_map_has_hole(&m, from, to), from <= MISSING && to > MISSING + 1);
  }
  sdm_offset_map_free(&m);
}
