/* The table of codecs. */
#include "format/codec_ops.h"

#include "base/err.h"

static int copy(int level, const uint8_t *in, size_t size, sdm_buf *out) {
  (void)level;
  return sdm_buf_append(out, in, size);
}

static const sdm_codec_ops none;

static int copy_back(const uint8_t *in, size_t size, size_t limit, sdm_buf *out) {
  int rc = sdm_codec_check_claim(&none, size, limit);
  return rc < 0 ? rc : sdm_buf_append(out, in, size);
}

static const sdm_codec_ops none = {.name = "none", .compress = copy, .decompress = copy_back};

static const sdm_codec_ops *ops_of(sdm_codec c) {
  static const sdm_codec_ops *const all[] = {&none, &sdm_codec_gzip, &sdm_codec_snappy, &sdm_codec_lz4, &sdm_codec_zstd};
  return (unsigned)c <= SDM_CODEC_ZSTD ? all[c] : NULL;
}

int sdm_codec_check(sdm_codec c) {
  const sdm_codec_ops *o = ops_of(c);
  if (!o) return sdm_fail(SDM_CORRUPT, "codec %d does not exist", (int)c);
  if (o->compress) return 0;
  return sdm_fail(SDM_UNSUPPORTED, "%s is not built in; install %s (Debian's name) and build Sediment again with make", o->name, o->package);
}

bool sdm_codec_available(sdm_codec c) {
  const sdm_codec_ops *o = ops_of(c);
  return o && o->compress;
}

const char *sdm_codec_name(sdm_codec c) {
  const sdm_codec_ops *o = ops_of(c);
  return o ? o->name : "unknown";
}

int sdm_codec_default_level(sdm_codec c) {
  const sdm_codec_ops *o = ops_of(c);
  return o ? o->default_level : 0;
}

int sdm_codec_compress(sdm_codec c, int level, const uint8_t *in, size_t size, sdm_buf *out) {
  int rc = sdm_codec_check(c);
  return rc < 0 ? rc : ops_of(c)->compress(level, in, size, out);
}

int sdm_codec_decompress(sdm_codec c, const uint8_t *in, size_t size, size_t limit, sdm_buf *out) {
  int rc = sdm_codec_check(c);
  return rc < 0 ? rc : ops_of(c)->decompress(in, size, limit, out);
}
