/* Where a decoder puts its value, and the limits that all decoders share. Any call of a sink may
** leave by longjmp, so a decoder owns no memory. */
#ifndef SDM_SERDE_OUTPUT_H
#define SDM_SERDE_OUTPUT_H

#include <stdbool.h>

#include "serde/program.h"

enum {
  SDM_SERDE_DEPTH_MAX = 100,
  SDM_SERDE_ITEMS_BASE = 65536, /* Items can be empty, so the input's size does not bound them. */
  SDM_AVRO_ITEMS_PER_BYTE = 4,
  SDM_PROTOBUF_ITEMS_PER_BYTE = 16, /* Absent fields count too, but build no Lua values. */
  SDM_SERDE_TEXT_BASE = 4 << 20,
  SDM_SERDE_TEXT_PER_BYTE = 128,
  SDM_SERDE_TEXT_MAX = 256 << 20,
};

typedef struct sdm_output sdm_output;

/* A member is its name (`name`, or `key` for a map), its value and put(0). An array's item is its
** value and put(its position, from 1). */
typedef struct sdm_sink {
  void (*null)(sdm_output *o);
  void (*boolean)(sdm_output *o, bool value);
  void (*integer)(sdm_output *o, int64_t value);
  void (*real)(sdm_output *o, double value, bool is_single);
  void (*text)(sdm_output *o, const char *p, size_t size); /* UTF-8 */
  void (*bytes)(sdm_output *o, const char *p, size_t size);
  void (*json)(sdm_output *o, char *p, size_t size); /* valid and minified; may be overwritten */
  void (*name)(sdm_output *o, const sdm_member *member);
  void (*key)(sdm_output *o, const char *p, size_t size);
  void (*open)(sdm_output *o, bool is_object, int expected);
  void (*put)(sdm_output *o, int position);
  void (*close)(sdm_output *o, bool is_object);
} sdm_sink;

typedef struct sdm_room {
  char *data;
  size_t size, capacity;
} sdm_room;

struct sdm_output {
  const sdm_sink *sink;
  void *(*allocate)(sdm_output *o, size_t size); /* never NULL; freed after the decoder returns */
  void *context;
  sdm_room text, scratch; /* the JSON sink's result; one value at a time */
  int64_t items_left, text_left;
  int depth;
  bool is_digits;       /* the last text stands for an integer */
  bool has_spellings;   /* the sink has noted one */
  const char *spelling; /* the last number's JSON text, if a double may not reproduce it */
  size_t spelling_size;
  const char *error;       /* the first one */
  const sdm_member *field; /* the innermost one with that error, or NULL */
};

extern const sdm_sink SDM_JSON_SINK;

void sdm_output_limit(sdm_output *o, size_t input_size, int items_per_byte);

/* Returns room for `extra` bytes after r->size. Earlier pointers into `r` stay readable. */
char *sdm_room_grow(sdm_output *o, sdm_room *r, size_t extra);
static inline char *sdm_room_for(sdm_output *o, sdm_room *r, size_t extra) {
  return r->capacity - r->size >= extra ? r->data + r->size : sdm_room_grow(o, r, extra);
}

/* These return false once there is an error. */
static inline bool sdm_output_fail(sdm_output *o, const char *error) {
  if (!o->error) o->error = error;
  return false;
}

static inline bool sdm_output_spend(sdm_output *o, int64_t items, size_t text) {
  if ((o->items_left -= items) < 0) return sdm_output_fail(o, "it has too many items for its size");
  if ((o->text_left -= (int64_t)text) < 0) return sdm_output_fail(o, "it decodes to too much text");
  return !o->error;
}

static inline bool sdm_output_descend(sdm_output *o) {
  return ++o->depth <= SDM_SERDE_DEPTH_MAX ||
         sdm_output_fail(o, "it has more than 100 levels of nesting");
}

static inline bool sdm_output_fail_in(sdm_output *o, const sdm_member *field) {
  if (!o->field) o->field = field;
  return false;
}

bool sdm_output_text(sdm_output *o, const char *p, size_t size);
bool sdm_output_checked_text(sdm_output *o, const char *p, size_t size);

/* Returns false without an error if the text is not one JSON value. */
bool sdm_output_json(sdm_output *o, const char *p, size_t size);

/* Passes the argument of sdm_sink.json to the sink's other functions. */
void sdm_output_parsed(sdm_output *o, char *p, size_t size);

/* The decoders. Each reads exactly one value. `is_full` writes absent fields too. */
bool sdm_avro_decode(sdm_output *o, const sdm_type *type, const uint8_t *p, size_t size);
bool sdm_protobuf_decode(sdm_output *o, const sdm_type *index, const uint8_t *p, size_t size,
                         bool is_full);

#endif
