/* The CSV reader. */
#include "fuzz/script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  fuzz_run_script("spec/fuzz/csv.lua", data, size);
  return 0;
}
