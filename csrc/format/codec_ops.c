/* The bounds that all codecs keep. */
#include "format/codec_ops.h"

#include "base/err.h"

static int too_much(const sdm_codec_ops *c, size_t limit) {
  return sdm_fail(SDM_CORRUPT,
                  "%s: decompresses to more than %zu bytes, the limit for a batch of its size",
                  c->name, limit);
}

int sdm_codec_room(const sdm_codec_ops *c, sdm_buf *out, size_t start, size_t limit, size_t *room) {
  enum { STEP = 64 * 1024 };
  size_t produced = out->size - start;
  if (produced > limit) return too_much(c, limit);
  size_t left = limit - produced < STEP ? limit - produced + 1 : STEP;
  int rc = sdm_buf_reserve(out, left);
  if (rc == 0) *room = left;
  return rc;
}

int sdm_codec_check_claim(const sdm_codec_ops *c, uint64_t claimed, size_t limit) {
  if (claimed <= limit) return 0;
  return sdm_fail(
      SDM_CORRUPT,
      "%s: claims to hold %llu bytes, more than the %zu that a batch of its size may hold", c->name,
      (unsigned long long)claimed, limit);
}

int sdm_codec_finish(const sdm_codec_ops *c, size_t produced, size_t limit) {
  return produced > limit ? too_much(c, limit) : 0;
}

int sdm_codec_corrupt(const sdm_codec_ops *c, const char *why) {
  return sdm_fail(SDM_CORRUPT, "%s: %s", c->name, why);
}
