/* Reads the message indexes of Confluent's framing, and then the message that they name. */
#include "serde/protobuf.h"

enum { SMALL = 256, INPUT_MAX = 256 << 20 }; /* The second keeps the cells' indexes in range. */

/* An index type's first member is its message, and the others are its nested messages. The path
** to the first message of the file is abbreviated to a count of 0. */
static const sdm_type *read_indexes(sdm_wire *w, const sdm_type *index) {
  int64_t count, n = 0;
  if (!sdm_wire_signed(w, &count)) return NULL;
  for (int64_t i = 0; index && i < (count ? count : 1); i++) {
    if (count && !sdm_wire_signed(w, &n)) return NULL;
    index = n >= 0 && n < index->count - 1 ? index->members[n + 1].type : NULL;
  }
  if (count >= 0 && index && index->members->type->kind != SDM_KIND_ENTRY)
    return index->members->type;
  sdm_output_fail(w->o, "its message indexes name no message of the schema");
  return NULL;
}

bool sdm_protobuf_decode(sdm_output *o, const sdm_type *index, const uint8_t *p, size_t size,
                         bool is_full) {
  if (size > INPUT_MAX) return sdm_output_fail(o, "it is larger than 256 MiB");
  sdm_wire w = {p, p + size, o};
  const sdm_type *type = read_indexes(&w, index);
  sdm_pb_cell cells[SMALL];
  sdm_pb d = {.o = o, .cells = cells, .capacity = SMALL, .is_full = is_full};
  d.write_known = sdm_pb_write_known;
  sdm_pb_push(&d, 1); /* Cell 0 stays empty, and stands for an absent value. */
  return type && sdm_pb_write_message(&d, type, sdm_pb_add(&d, w.p, (uint64_t)(w.end - w.p))) &&
         !o->error;
}
