#include "segment/rewrites.h"

#include "segment/segment.h"
#include "segment/swap_note.h"

int sdm_rewrites_find(sdm_fs *fs, const char *dir, sdm_names *names, sdm_rewrites *out) {
  *out = (sdm_rewrites){0};
  sdm_swap_read(fs, dir, &out->swap_from, &out->swap_to);
  int rc = fs->list(fs, dir, names);
  out->broker_end = sdm_broker_end(names);
  return rc;
}

bool sdm_rewrites_cover(const sdm_rewrites *r, int64_t base_offset) {
  if (base_offset < r->broker_end) return true;
  return base_offset >= r->swap_from && base_offset < r->swap_to;
}
