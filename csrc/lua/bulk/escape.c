#include "lua/bulk/escape.h"

#include <stdbool.h>
#include <string.h>

enum { BLOCK = 16, LOOKAHEAD = 3 };

typedef uint8_t block __attribute__((vector_size(BLOCK)));
typedef unsigned __int128 mask; /* 0xff for each selected byte of a block, the first one lowest */

typedef struct replacement {
  uint8_t text[7], size;
} replacement;

/* What each byte becomes; from 256 on, inside a printable multi-byte character. */
static replacement as_text[512], as_json[512];

static replacement hex_escape(const char *prefix, int byte) {
  static const uint8_t DIGITS[] = "0123456789abcdef";
  replacement r = {0};
  while (*prefix) r.text[r.size++] = (uint8_t)*prefix++;
  r.text[r.size++] = DIGITS[byte >> 4];
  r.text[r.size++] = DIGITS[byte & 15];
  return r;
}

__attribute__((constructor)) static void build_tables(void) {
  for (int c = 0; c < 256; c++) {
    bool plain = c >= ' ' && c <= '~';
    as_text[c] = plain ? (replacement){{(uint8_t)c}, 1} : hex_escape("\\x", c);
    as_json[c] = plain ? as_text[c] : hex_escape("\\u00", c);
    as_text[256 + c] = as_json[256 + c] = (replacement){{(uint8_t)c}, 1};
  }
  as_json[0xc2].size = 0; /* The second byte of a C1 control character is its code point. */
  as_text['\n'] = (replacement){"\\n", 2};
  as_text['\r'] = (replacement){"\\r", 2};
  as_text['\t'] = (replacement){"\\t", 2};
  as_text['\\'] = as_json['\\'] = (replacement){"\\\\", 2};
  as_json['"'] = (replacement){"\\\"", 2};
}

static inline uint8_t *put(uint8_t *out, const replacement *r) {
  memcpy(out, r, sizeof *r);
  return out + r->size;
}

static inline block load(const uint8_t *p) {
  block b;
  memcpy(&b, p, sizeof b);
  return b;
}

static inline block between(block b, uint8_t low, uint8_t high) {
  return (block)(b - low <= (uint8_t)(high - low));
}

static inline block is(block b, uint8_t c) { return (block)(b == c); }

/* The bytes of valid multi-byte characters, in a block and spilling over into the next one. */
typedef struct characters {
  mask printable, control, next_printable, next_control;
} characters;

/* Has no branches, which would be unpredictable in binary data. */
static inline void find_characters(const uint8_t *p, characters *c) {
  block lead = load(p), second = load(p + 1);
  block tail1 = between(second, 0x80, 0xbf), low = between(second, 0x80, 0x9f);
  block tail2 = tail1 & between(load(p + 2), 0x80, 0xbf), lowest = between(second, 0x80, 0x8f);
  block control = is(lead, 0xc2) & low;
  block four = between(lead, 0xf0, 0xf4) & tail2 & between(load(p + 3), 0x80, 0xbf) &
               ~((is(lead, 0xf0) & lowest) | (is(lead, 0xf4) & ~lowest));
  block three =
      between(lead, 0xe0, 0xef) & tail2 & ~((is(lead, 0xe0) & low) | (is(lead, 0xed) & ~low));
  block two = between(lead, 0xc2, 0xdf) & tail1 & ~control;
  mask min4 = (mask)four, min3 = (mask)(three | four), min2 = (mask)(two | three | four);
  c->printable = c->next_printable | min2 | min2 << 8 | min3 << 16 | min4 << 24;
  c->next_printable = min2 >> 120 | min3 >> 112 | min4 >> 104;
  c->control = c->next_control | (mask)control | (mask)control << 8;
  c->next_control = (mask)control >> 120;
}

static inline __attribute__((always_inline)) uint8_t *escape(uint8_t *out, const uint8_t *bytes,
                                                             size_t size, bool json) {
  const replacement *table = json ? as_json : as_text;
  characters c = {0};
  uint8_t padded[BLOCK + LOOKAHEAD], printable[BLOCK];
  for (size_t at = 0; at < size; at += BLOCK) {
    const uint8_t *p = bytes + at;
    size_t left = size - at;
    if (left < sizeof padded) p = memcpy(memset(padded, ' ', sizeof padded), p, left);
    block b = load(p);
    mask special = (mask)(~between(b, ' ', '~') | is(b, '\\') | is(b, json ? '"' : '\\'));
    mask high = special ? (mask)between(b, 0x80, 0xff) : 0;
    c.printable = 0;
    if (high) find_characters(p, &c);
    if (json && (high & ~(c.printable | c.control))) return NULL;
    if (special == c.printable) {
      out = mempcpy(out, &b, BLOCK);
    } else {
      memcpy(printable, &c.printable, BLOCK);
      for (int i = 0; i < BLOCK; i++) out = put(out, &table[(printable[i] & 1) << 8 | p[i]]);
    }
    if (left < BLOCK) out -= BLOCK - left;
  }
  return out;
}

uint8_t *sdml_escape_text(uint8_t *out, const uint8_t *bytes, size_t size) {
  return escape(out, bytes, size, false);
}

uint8_t *sdml_escape_json(uint8_t *out, const uint8_t *bytes, size_t size) {
  return escape(out, bytes, size, true);
}
