/* The schema compilers and decoders of sediment.serde, and the reader of a table's JSON values. */
#include "fuzz/script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  fuzz_run_script("spec/fuzz/serde.lua", data, size);
  return 0;
}
