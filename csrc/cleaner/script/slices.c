#include "cleaner/script/slices.h"

double sdm_slice_share(sdm_slice s) { return ((double)(s.last - s.first) + 1) / 0x1p64; }

bool sdm_slice_halve(sdm_slice *s) {
  if (s->first == s->last) return false;
  s->last = s->first + (s->last - s->first) / 2;
  return true;
}

bool sdm_slice_advance(sdm_slice *s, size_t keys, size_t room) {
  if (s->last == UINT64_MAX) return false;
  uint64_t span = s->last - s->first;
  bool is_sparse = keys <= room / 4 && span <= UINT64_MAX / 2;
  if (is_sparse) span = 2 * span + 1;
  s->first = s->last + 1;
  s->last = span < UINT64_MAX - s->first ? s->first + span : UINT64_MAX;
  return true;
}
