/* The usual get, set and incr of a dict, for LuaJIT's FFI (lua/resty/sediment/dict/direct.lua).
** A value is `kind:expires:flags:payload`. These calls decline whatever could fail, and
** operations.lua then handles it. */
#include "lua/table/dict.h"

#include "base/clock.h"
#include "store/in_place.h"
#include "store/table/counter.h"

enum { HEADER_MAX = 4 + 2 * SDM_DECIMAL_MAX };

typedef struct value {
  uint8_t kind;
  int64_t expires, flags;
  const uint8_t *payload, *end;
} value;

static inline const uint8_t *take_field(const uint8_t *p, const uint8_t *end, int64_t *out) {
  if (!p || end - p < 3 || *p != ':') return NULL;
  *out = 0;
  return p[1] == '0' && p[2] == ':' ? p + 2 : sdm_take_small_integer(p + 1, end, out);
}

static inline bool parse(const sdm_table_entry *e, value *v) {
  if (e->value_size < 1) return false;
  v->kind = e->value[0];
  v->end = e->value + e->value_size;
  const uint8_t *p = take_field(take_field(e->value + 1, v->end, &v->expires), v->end, &v->flags);
  if (!p || p == v->end || *p != ':') return false;
  v->payload = p + 1;
  return v->kind == 's' || v->kind == 'n' || v->kind == 'b';
}

/* Negative zero is a float. */
static bool parse_integer(const value *v, int64_t *out) {
  return v->kind == 'n' && sdm_take_small_integer(v->payload, v->end, out) == v->end &&
         (*out != 0 || *v->payload != '-');
}

/* The clock of seconds is much cheaper. It lags by a tick, so it decides only far from the time. */
static bool has_passed(int64_t ms, int64_t *seconds) {
  if (ms == 0) return false;
  if (*seconds == 0) *seconds = sdm_wall_seconds();
  return ms < (*seconds + 3) * 1000 && ms <= sdm_wall_ms();
}

int sdml_ffi_dict_get(sdml_map *m, const char *key, int key_size, sdml_dict *d) {
  sdm_table_entry e;
  value v;
  int64_t seconds = 0;
  if (!sdml_map_takes_ffi_calls(m) || !sdm_table_shows_all(m->table, m->topic->topic)) {
    return SDML_DICT_DECLINED;
  }
  int rc = sdm_table_find(m->table->view, key, (size_t)key_size, &e);
  if (rc == 0 || (rc == 1 && has_passed(e.deadline, &seconds))) return SDML_DICT_ABSENT;
  if (rc < 0 || !parse(&e, &v) || v.end - v.payload > SDML_DICT_BYTES) return SDML_DICT_DECLINED;
  int64_t integer = 0;
  bool is_integer = parse_integer(&v, &integer);
  if (v.kind != 's' && !is_integer) return SDML_DICT_DECLINED;
  if (has_passed(v.expires, &seconds)) return SDML_DICT_ABSENT;
  d->flags = (double)v.flags;
  d->number = (double)integer;
  if (is_integer) return SDML_DICT_NUMBER;
  memcpy(d->bytes, v.payload, (size_t)(v.end - v.payload));
  return (int)(v.end - v.payload);
}

typedef struct change {
  sdm_table_edit edit;
  sdml_dict *dict;
  double ms, step, init;
  value value;
  uint8_t digits[SDM_DECIMAL_MAX];
} change;

/* The record outlives the value, which leaves get_stale something to read. */
static bool encode(change *c) {
  const value *v = &c->value;
  uint8_t *p = c->dict->bytes;
  *p++ = v->kind;
  *p++ = ':';
  *(p = sdm_put_decimal(p, v->expires)) = ':';
  *(p = sdm_put_decimal(p + 1, v->flags)) = ':';
  memcpy(p + 1, v->payload, (size_t)(v->end - v->payload));
  c->edit.value = c->dict->bytes;
  c->edit.value_size = (int32_t)(p + 1 - c->dict->bytes + (v->end - v->payload));
  c->edit.deadline = v->expires != 0 ? v->expires + (int64_t)c->dict->stale_ms : 0;
  return v->expires >= 0;
}

static bool has_room(const change *c, const sdm_table_entry *old, int64_t now) {
  return (double)c->edit.keys < c->dict->max_keys ||
         (old && !sdm_table_entry_has_expired(old, now));
}

static bool replace(sdm_table_edit *edit, const sdm_table_entry *old, int64_t now) {
  change *c = (change *)edit;
  c->value.expires = c->ms > 0 ? now + (int64_t)c->ms : 0;
  return has_room(c, old, now) && encode(c);
}

static bool add_step(sdm_table_edit *edit, const sdm_table_entry *old, int64_t now) {
  change *c = (change *)edit;
  value *v = &c->value;
  bool exists = old && !sdm_table_entry_has_expired(old, now);
  if (exists && !parse(old, v)) return false;
  sdm_counter n = {exists && (v->expires == 0 || v->expires > now), .deadline = v->expires};
  if (n.is_live ? !parse_integer(v, &n.value) : !has_room(c, old, now)) return false;
  if (!sdm_counter_add(&n, c->step, c->init, c->ms, now)) return false;
  c->dict->number = (double)n.value;
  *v = (value){'n', n.deadline, n.is_live ? v->flags : 0, c->digits,
               sdm_put_decimal(c->digits, n.value)};
  return encode(c);
}

static int write_key(sdml_map *m, change *c) {
  if (!sdml_map_takes_ffi_calls(m) || sdm_topic_check_in_place(m->topic->topic) != 0) return 0;
  int rc = sdm_table_modify(m->table, m->topic->topic, &c->edit, sdm_wall_ms());
  if (rc == 1) sdml_map_count_own(m, c->edit.status);
  c->dict->written = sdml_written_by(m, &c->edit);
  return rc;
}

int sdml_ffi_dict_set(sdml_map *m, const char *key, int key_size, int kind, const char *payload,
                      int size, double ms, int flags, sdml_dict *d) {
  if (size > SDML_DICT_BYTES - HEADER_MAX) return 0;
  const uint8_t *bytes = (const uint8_t *)payload;
  change c = {.edit = {key, (size_t)key_size, .decide = replace}, .dict = d, .ms = ms};
  c.value = (value){.kind = (uint8_t)kind, .flags = flags, .payload = bytes, .end = bytes + size};
  return write_key(m, &c);
}

int sdml_ffi_dict_incr(sdml_map *m, const char *key, int key_size, double step, double init,
                       double ms, sdml_dict *d) {
  if (!sdm_is_small_integer(step) || step == 0) return 0; /* -0 + -0 is no integer. */
  change c = {
      .edit = {key, (size_t)key_size, .decide = add_step}, .dict = d, .ms = ms, .step = step};
  c.init = init;
  return write_key(m, &c);
}
