#include "remote/lines.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/xxh.h"

#define CHECKSUM_LINE "checksum %016" PRIx64 "\n"
enum { CHECKSUM_BYTES = 26 };

int sdm_lines_add_checksum(sdm_buf *text) {
  return sdm_buf_printf(text, CHECKSUM_LINE, sdm_hash64(text->data, text->size));
}

/* `p` rests on the separator after the last field read, and `end` on the last line's newline. */
int sdm_lines_open(sdm_lines *l, const char *text, size_t size, const char *format) {
  char expected[CHECKSUM_BYTES + 1];
  if (size <= strlen(format) + CHECKSUM_BYTES || memcmp(text, format, strlen(format)) != 0) {
    return sdm_fail(SDM_CORRUPT, "it is not a %s file", format);
  }
  size -= CHECKSUM_BYTES;
  snprintf(expected, sizeof expected, CHECKSUM_LINE, sdm_hash64(text, size));
  if (memcmp(text + size, expected, CHECKSUM_BYTES) != 0 || text[size - 1] != '\n') {
    return sdm_fail(SDM_CORRUPT, "its checksum does not match");
  }
  *l = (sdm_lines){.p = text + strlen(format), .end = text + size - 1};
  l->version = (int)sdm_lines_number(l, 0, INT32_MAX);
  if (l->version == 1 || l->version == 2) return 0;
  return sdm_fail(SDM_UNSUPPORTED, "it was written by a newer version of Sediment");
}

bool sdm_lines_next(sdm_lines *l, const char *keyword) {
  size_t size = strlen(keyword);
  if (l->invalid || (size_t)(l->end - l->p) <= size || *l->p != '\n') return false;
  if (memcmp(l->p + 1, keyword, size) != 0) return false;
  l->p += 1 + size;
  return true;
}

void sdm_lines_expect(sdm_lines *l, const char *keyword) {
  l->invalid = !sdm_lines_next(l, keyword);
}

void sdm_lines_text(sdm_lines *l, const char *stop, char *out, size_t size) {
  size_t n = 0;
  if (*l->p == ' ') {
    for (l->p++; n + 1 < size && !strchr(stop, *l->p); l->p++) out[n++] = *l->p;
  }
  out[n] = 0;
  l->invalid |= n == 0;
}

int64_t sdm_lines_number(sdm_lines *l, int64_t min, int64_t max) {
  char digits[21], *end;
  sdm_lines_text(l, " \n", digits, sizeof digits);
  errno = 0;
  int64_t n = strtoll(digits, &end, 10);
  l->invalid |= *end || errno != 0 || n < min || n > max;
  return l->invalid ? min : n;
}

int sdm_lines_close(const sdm_lines *l) {
  return l->invalid || l->p != l->end ? sdm_fail(SDM_CORRUPT, "it has an invalid line") : 0;
}
