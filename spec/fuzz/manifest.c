/* The manifest and sediment.tier, as they are and with a valid checksum line. Whatever a parser
** accepts must be ordered, and must survive encoding and parsing again. */
#include <string.h>

#include "fuzz/fuzz.h"
#include "remote/lines.h"
#include "tier/record.h"

static void check_manifest(const void *text, size_t size) {
  sdm_manifest m, again;
  sdm_buf copy = SDM_BUF_INIT;
  if (sdm_manifest_decode(text, size, &m) != 0) return;
  MUST(sdm_manifest_encode(&m, &copy) == 0);
  MUST(sdm_manifest_decode((char *)copy.data, copy.size, &again) == 0 && again.count == m.count);
  MUST(!strchr(m.topic, '/'));
  for (size_t i = 0; i < m.count; i++) {
    const sdm_uploaded_segment *s = &m.segments[i];
    MUST(s->base_offset < s->next_offset && (i == 0 || s[-1].next_offset <= s->base_offset));
    MUST(sdm_manifest_find(&m, s->base_offset) == s);
    MUST(memcmp(s, &again.segments[i], sizeof *s) == 0);
  }
  sdm_manifest_free(&m);
  sdm_manifest_free(&again);
  sdm_buf_free(&copy);
}

static void check_record(const void *text, size_t size) {
  sdm_tier_record r, again;
  sdm_buf copy = SDM_BUF_INIT;
  if (sdm_tier_record_decode(text, size, &r) != 0) return;
  MUST(sdm_tier_record_encode(&r, &copy) == 0);
  MUST(sdm_tier_record_decode((char *)copy.data, copy.size, &again) == 0);
  MUST(again.count == r.count && again.owner == r.owner && again.role == r.role);
  sdm_tier_record_free(&r);
  sdm_tier_record_free(&again);
  sdm_buf_free(&copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  sdm_buf text = SDM_BUF_INIT;
  check_manifest(data, size);
  check_record(data, size);
  if (size == 0) return 0;
  MUST(sdm_buf_append(&text, data, size) == 0 && sdm_lines_add_checksum(&text) == 0);
  check_manifest(text.data, text.size);
  check_record(text.data, text.size);
  sdm_buf_free(&text);
  return 0;
}
