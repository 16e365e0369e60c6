/* Sorts the bytes of a message by field. As in Google's parsers, an unknown field is skipped, and
** so is a field with the wrong wire type. */
#include "serde/protobuf.h"

enum { VARINT, FIXED64, LENGTH, GROUP, GROUP_END, FIXED32 };

sdm_pb_ref sdm_pb_push(sdm_pb *d, sdm_pb_ref count) {
  if (d->capacity - d->count < count) {
    d->capacity = 2 * (d->count + count);
    sdm_pb_cell *cells = d->o->allocate(d->o, d->capacity * sizeof *cells);
    d->cells = memcpy(cells, d->cells, d->count * sizeof *cells);
  }
  memset(d->cells + d->count, 0, count * sizeof *d->cells);
  d->count += count;
  return d->count - count;
}

sdm_pb_ref sdm_pb_add(sdm_pb *d, const uint8_t *p, uint64_t value) {
  sdm_pb_ref cell = d->count < d->capacity ? d->count++ : sdm_pb_push(d, 1);
  d->cells[cell] = (sdm_pb_cell){.p = p, .value = value};
  return cell;
}

const sdm_member *sdm_pb_member(const sdm_type *type, int32_t number) {
  const sdm_member *all = type->members, *m;
  /* Most fields are numbered from 1 without gaps. An enum's aliases need the search. */
  if (type->kind != SDM_KIND_ENUM && number > 0 && number <= type->count &&
      all[number - 1].number == number)
    return &all[number - 1];
  int32_t low = 0;
  for (int32_t high = type->count; low < high;) {
    int32_t middle = (low + high) / 2;
    if (all[all[middle].ordered].number < number) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  m = low < type->count ? &all[all[low].ordered] : NULL;
  return m && m->number == number ? m : NULL;
}

bool sdm_pb_is_known(const sdm_type *type, uint64_t value) {
  return type->kind != SDM_KIND_ENUM || !type->scale || sdm_pb_member(type, (int32_t)value);
}

static int wire_type(sdm_kind kind) {
  switch (kind) {
  case SDM_KIND_FLOAT:
  case SDM_KIND_FIXED32:
  case SDM_KIND_SFIXED32: return FIXED32;
  case SDM_KIND_DOUBLE:
  case SDM_KIND_FIXED64:
  case SDM_KIND_SFIXED64: return FIXED64;
  case SDM_KIND_STRING:
  case SDM_KIND_BYTES: return LENGTH;
  default: return kind >= SDM_KIND_MESSAGE ? LENGTH : VARINT;
  }
}

bool sdm_pb_read_number(sdm_wire *w, sdm_kind kind, uint64_t *value) {
  int wire = wire_type(kind);
  if (wire == VARINT) return sdm_wire_varint(w, value);
  return sdm_wire_fixed(w, wire == FIXED32 ? 4 : 8, value);
}

static inline bool read_tag(sdm_wire *w, uint64_t *tag) {
  if (!sdm_wire_varint(w, tag)) return false;
  return (*tag >= 8 && *tag <= UINT32_MAX) || sdm_output_fail(w->o, "a field number is invalid");
}

static bool read_group(sdm_wire *w, uint64_t tag, const uint8_t **p, uint64_t *size);

static inline bool read_payload(sdm_wire *w, uint64_t tag, const uint8_t **p, uint64_t *value) {
  *p = NULL;
  switch (tag & 7) {
  case VARINT: return sdm_wire_varint(w, value);
  case FIXED64: return sdm_wire_fixed(w, 8, value);
  case FIXED32: return sdm_wire_fixed(w, 4, value);
  case LENGTH: return sdm_wire_varint(w, value) && sdm_wire_take(w, *value, p);
  case GROUP: return read_group(w, tag, p, value);
  default: return sdm_output_fail(w->o, "a wire type is invalid");
  }
}

/* Each level of nested groups scans its content again, so the scan counts as items. */
static bool read_group(sdm_wire *w, uint64_t tag, const uint8_t **p, uint64_t *size) {
  if (!sdm_output_descend(w->o)) return false;
  *p = w->p;
  for (;;) {
    const uint8_t *skipped;
    uint64_t inner, value;
    *size = (uint64_t)(w->p - *p);
    if (!sdm_output_spend(w->o, 1, 0) || !read_tag(w, &inner)) return false;
    if (inner == tag - GROUP + GROUP_END) break;
    if (!read_payload(w, inner, &skipped, &value)) return false;
  }
  w->o->depth--;
  return true;
}

static bool fits(const sdm_member *m, int wire) {
  if (m->flags & SDM_FIELD_GROUP) return wire == GROUP;
  return wire == wire_type(m->type->kind) || (wire == LENGTH && (m->flags & SDM_FIELD_REPEATED));
}

/* A later occurrence replaces a scalar, and clears the other fields of its oneof. */
static void record(sdm_pb *d, sdm_pb_ref fields, const sdm_member *m, int32_t position,
                   sdm_pb_ref cell) {
  sdm_pb_cell *all = d->cells + fields, *field = all + position;
  if (m->oneof) {
    int32_t *chosen = &all[m->oneof - 1].chosen;
    if (*chosen && *chosen != position + 1) all[*chosen - 1].first = all[*chosen - 1].last = 0;
    *chosen = position + 1;
  }
  if (field->first && ((m->flags & SDM_FIELD_REPEATED) || sdm_pb_is_message(m->type))) {
    d->cells[field->last].next = cell;
  } else {
    field->first = cell;
  }
  field->last = cell;
}

sdm_pb_ref sdm_pb_collect(sdm_pb *d, const sdm_type *type, sdm_pb_ref first) {
  if (!sdm_output_spend(d->o, type->count / 16, 0)) return 0;
  sdm_pb_ref fields = sdm_pb_push(d, (sdm_pb_ref)type->count);
  for (sdm_pb_ref part = first; part; part = d->cells[part].next) {
    sdm_wire w = {d->cells[part].p, d->cells[part].p + d->cells[part].value, d->o};
    while (w.p < w.end) {
      const uint8_t *p;
      uint64_t tag, value;
      if (!read_tag(&w, &tag) || !read_payload(&w, tag, &p, &value)) return 0;
      const sdm_member *m = sdm_pb_member(type, (int32_t)(tag >> 3));
      if (!m || !fits(m, (int)(tag & 7))) continue;
      /* An unknown enum value drops its whole map entry, which is decided later. */
      if (!p && type->kind != SDM_KIND_ENTRY && !sdm_pb_is_known(m->type, value)) continue;
      record(d, fields, m, (int32_t)(m - type->members), sdm_pb_add(d, p, value));
    }
  }
  return fields;
}
