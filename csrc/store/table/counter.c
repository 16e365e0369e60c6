#include "store/table/counter.h"

bool sdm_table_add_step(sdm_table_edit *edit, const sdm_table_entry *old, int64_t now) {
  sdm_table_increment *c = (sdm_table_increment *)edit;
  if (old && !sdm_table_entry_has_expired(old, now)) {
    const uint8_t *end = old->value + old->value_size;
    if (sdm_take_small_integer(old->value, end, &c->sum) != end) return false;
    edit->deadline = old->deadline;
  } else {
    if (!sdm_is_small_integer(c->init)) return false;
    c->sum = (int64_t)c->init;
    edit->deadline = c->ttl_ms > 0 ? now + (int64_t)c->ttl_ms : 0;
    if (c->ttl_ms > 0 && edit->deadline <= 0) return false;
  }
  c->sum += (int64_t)c->step;
  edit->value = c->text;
  edit->value_size = (int32_t)(sdm_put_decimal(c->text, c->sum) - c->text);
  return true;
}

int sdm_table_incr(sdm_table *t, sdm_topic *topic, sdm_table_increment *c, int64_t now) {
  if (!sdm_is_small_integer(c->step) || !sdm_is_small_integer(c->ttl_ms)) return 0;
  c->edit.decide = sdm_table_add_step;
  return sdm_table_modify(t, topic, &c->edit, now);
}
