/* A compiled schema. lua/sediment/serde/program.lua builds it, and has the same numbers.
** Types refer to each other by index, so they can be recursive. */
#ifndef SDM_SERDE_PROGRAM_H
#define SDM_SERDE_PROGRAM_H

#include <stddef.h>
#include <stdint.h>

// clang-format off
typedef enum sdm_kind {
  SDM_KIND_JSON,
  /* Both formats. */
  SDM_KIND_BOOLEAN, SDM_KIND_INT, SDM_KIND_LONG, SDM_KIND_FLOAT, SDM_KIND_DOUBLE, SDM_KIND_STRING,
  SDM_KIND_BYTES, SDM_KIND_ENUM, SDM_KIND_NULL,
  /* Avro. */
  SDM_KIND_RECORD, SDM_KIND_ARRAY, SDM_KIND_MAP, SDM_KIND_UNION, SDM_KIND_REST, SDM_KIND_DECIMAL,
  SDM_KIND_BIG_DECIMAL, SDM_KIND_SCALED_DECIMAL, SDM_KIND_UUID, SDM_KIND_DATE, SDM_KIND_TIME,
  SDM_KIND_INSTANT, SDM_KIND_LOCAL_TIME, SDM_KIND_PERIOD, SDM_KIND_JSON_STRING,
  /* Protobuf. The kinds from MESSAGE on are messages. */
  SDM_KIND_INDEX, SDM_KIND_UINT32, SDM_KIND_UINT64, SDM_KIND_SINT32, SDM_KIND_SINT64,
  SDM_KIND_FIXED32, SDM_KIND_FIXED64, SDM_KIND_SFIXED32, SDM_KIND_SFIXED64, SDM_KIND_MESSAGE,
  SDM_KIND_ENTRY, SDM_KIND_TIMESTAMP, SDM_KIND_DURATION, SDM_KIND_WRAPPER, SDM_KIND_VALUE,
  SDM_KIND_FIELD_MASK, SDM_KIND_ANY, SDM_KINDS
} sdm_kind;
// clang-format on

enum { SDM_FIELD_REPEATED = 1, SDM_FIELD_OPTIONAL = 2, SDM_FIELD_GROUP = 4 };

/* A field, an enum's symbol, a union's branch, or the items of an array or a map. */
typedef struct sdm_member {
  const struct sdm_type *type;
  const char *name;
  size_t name_size;
  int32_t id;      /* from 1, in the program */
  int32_t number;  /* Protobuf's */
  int32_t flags;   /* SDM_FIELD_* */
  int32_t oneof;   /* the position of its oneof's first field, from 1; or 0 */
  int32_t ordered; /* the position of the member whose number has this member's rank */
} sdm_member;

typedef struct sdm_type {
  sdm_kind kind;
  int32_t size;  /* of a fixed type; 1 for a time with infinities; or -1 */
  int32_t scale; /* of a decimal; a time's units per second; 1 for a closed enum */
  int32_t count;
  const sdm_member *members;
} sdm_type;

#endif
