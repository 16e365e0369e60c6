/* The selection of a view's `fields` from a row of JSON. */
#include "fuzz/script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  fuzz_run_script("spec/fuzz/fields.lua", data, size);
  return 0;
}
