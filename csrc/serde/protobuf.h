/* What the files of the Protobuf decoder share. A message is read in two steps: protobuf_wire.c
** collects the occurrences of each field, and protobuf.c writes them in the schema's order. */
#ifndef SDM_SERDE_PROTOBUF_H
#define SDM_SERDE_PROTOBUF_H

#include "serde/wire.h"

/* Cells refer to each other by index, since their array moves when it grows. 0 is no cell. */
typedef uint32_t sdm_pb_ref;

typedef union sdm_pb_cell {
  struct {            /* one occurrence of a field */
    const uint8_t *p; /* the bytes of a string, a message or packed numbers; NULL for a number */
    uint64_t value;   /* the number, or the size of `p` */
    sdm_pb_ref next;
  };
  struct { /* one field of a message */
    sdm_pb_ref first, last;
    int32_t chosen; /* in a oneof's first field: the position of the field that is set, from 1 */
  };
} sdm_pb_cell;

typedef struct sdm_pb {
  sdm_output *o;
  sdm_pb_cell *cells; /* a stack: a message's cells are dropped once it is written */
  sdm_pb_ref count, capacity;
  bool is_full;
  bool (*write_known)(struct sdm_pb *d, const sdm_type *type, sdm_pb_ref fields); /* calls back */
} sdm_pb;

static inline bool sdm_pb_is_message(const sdm_type *t) { return t->kind >= SDM_KIND_MESSAGE; }

/* ---- protobuf_wire.c ---- */
sdm_pb_ref sdm_pb_push(sdm_pb *d, sdm_pb_ref count); /* zeroed cells */
sdm_pb_ref sdm_pb_add(sdm_pb *d, const uint8_t *p, uint64_t value);
const sdm_member *sdm_pb_member(const sdm_type *type, int32_t number);
bool sdm_pb_is_known(const sdm_type *type, uint64_t value); /* false if a closed enum lacks it */
bool sdm_pb_read_number(sdm_wire *w, sdm_kind kind, uint64_t *value);

/* Merges the list of occurrences at `first`. Returns the cell of the first field, or 0. */
sdm_pb_ref sdm_pb_collect(sdm_pb *d, const sdm_type *type, sdm_pb_ref first);

/* A singular field's occurrence, or an empty one. */
static inline sdm_pb_cell sdm_pb_last(const sdm_pb *d, sdm_pb_ref field) {
  return d->cells[d->cells[field].last];
}

/* ---- protobuf.c ---- */
bool sdm_pb_write_message(sdm_pb *d, const sdm_type *type, sdm_pb_ref first);
bool sdm_pb_write_members(sdm_pb *d, const sdm_type *type, sdm_pb_ref fields);
bool sdm_pb_write_field(sdm_pb *d, const sdm_member *m, sdm_pb_ref field);

/* ---- protobuf_known.c ---- */
bool sdm_pb_write_known(sdm_pb *d, const sdm_type *type, sdm_pb_ref fields);

#endif
