/* Every bit is tried here, because the short flips simulation samples only a few of them. */
#include "format/state_file.h"
#include "test.h"

enum { FIELDS_AND_CHECKSUM = 104 };

TEST(a_flipped_bit_selects_the_older_slot) {
  uint8_t bytes[SDM_STATE_BYTES];
  sdm_state_file read;
  sdm_state_encode(&(sdm_state_file){.sequence = 2, .log_start = 20}, bytes);
  sdm_state_encode(&(sdm_state_file){.sequence = 1, .log_start = 10}, bytes + SDM_STATE_SLOT);
  CHECK(sdm_state_decode(bytes, sizeof bytes, &read));
  CHECK_INT(read.log_start, 20);

  for (int bit = 0; bit < FIELDS_AND_CHECKSUM * 8; bit++) {
    bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    CHECK(sdm_state_decode(bytes, sizeof bytes, &read));
    CHECK(read.damaged);
    CHECK_INT(read.log_start, 10);
    bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
  }
}
