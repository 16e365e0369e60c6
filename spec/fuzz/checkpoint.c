/* The checkpoint file of `sediment run`, as it is and with its checksums repaired. A file that
** passes validation is decoded into Lua, and must then survive encoding and validation again. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/xxh.h"
#include "format/run_file.h"
#include "fuzz/fuzz.h"
#include "lua/run/graph.h"

static void check(const uint8_t *data, size_t size) {
  sdm_run_graphs graphs, again;
  size_t inputs;
  if (sdm_run_header_check(data, size, &inputs) == 0 && inputs > 0) {
    sdm_run_input_at(data, inputs - 1);
  }
  if (sdm_run_check(data, size, &graphs) != 0) return;
  lua_State *L = luaL_newstate();
  sdm_buf copy = SDM_BUF_INIT;
  MUST(sdm_run_begin(&copy, NULL, 0) == 0);
  for (const uint8_t *p = graphs.start; p != graphs.end; lua_settop(L, 0)) {
    lua_newtable(L);
    p = sdml_graph_decode(L, 1, p, graphs.end);
    MUST(p <= graphs.end && lua_gettop(L) == 1);
    MUST(sdml_graph_encode(L, 1, &copy) == 0);
  }
  MUST(sdm_run_finish(&copy) == 0 && sdm_run_check(copy.data, copy.size, &again) == 0);
  sdm_buf_free(&copy);
  lua_close(L);
}

static void repair_sum(uint8_t *data, size_t size) {
  sdm_put64(data + size - 8, sdm_hash64(data, size - 8));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  size_t header;
  check(data, size);
  if (sdm_run_header_size(data, size, &header) != 0) return 0;
  uint8_t *repaired = malloc(size);
  if (!repaired) abort();
  memcpy(repaired, data, size);
  if (header <= size) repair_sum(repaired, header);
  repair_sum(repaired, size);
  check(repaired, size);
  free(repaired);
  return 0;
}
