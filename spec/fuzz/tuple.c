/* The key format `tuple`. */
#include "fuzz/script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  fuzz_run_script("spec/fuzz/tuple.lua", data, size);
  return 0;
}
