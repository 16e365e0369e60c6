/* The row loops of `load` and `produce`, and the keys that `load` collects. */
#include "fuzz/script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  fuzz_run_script("spec/fuzz/rows.lua", data, size);
  return 0;
}
