#include "tier/writers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "remote/lines.h"

enum { NAME_SIZE = 64 };

static void entry_name(int64_t epoch, int64_t id, const char *kind, char out[NAME_SIZE]) {
  snprintf(out, NAME_SIZE, "%010" PRId64 "-%016" PRIx64 ".%s", epoch, (uint64_t)id, kind);
}

static void name_of(const sdm_writer *w, char out[NAME_SIZE]) {
  entry_name(w->epoch, w->id, w->claims ? "claim" : "restored", out);
}

/* Anything that Sediment would not have named is ignored. */
static int add_entry(sdm_writers *w, const sdm_names *names, const char *name) {
  char *end, expected[NAME_SIZE];
  sdm_writer entry = {.epoch = strtoll(name, &end, 10)};
  if (*end != '-' || entry.epoch < 1 || entry.epoch > SDM_TIER_EPOCH_MAX) return 0;
  entry.id = strtoll(end + 1, &end, 16);
  entry.claims = strcmp(end, ".claim") == 0;
  name_of(&entry, expected);
  if (entry.id < 1 || strcmp(name, expected) != 0) return 0;
  entry_name(entry.epoch, entry.id, "ready", expected);
  entry.ready = sdm_names_has(names, expected);
  sdm_writer *grown = sdm_grown(w->items, w->count, &w->capacity, sizeof entry);
  if (!grown) return sdm_no_memory();
  w->items = grown;
  w->items[w->count++] = entry;
  return 0;
}

int sdm_writers_fetch(const sdm_objects *o, sdm_writers *out) {
  sdm_names names = {0};
  int rc = sdm_object_list(o, SDM_TIER_WRITERS, &names);
  sdm_names_sort(&names);
  out->count = 0;
  for (size_t i = 0; rc == 0 && i < names.count; i++) rc = add_entry(out, &names, names.items[i]);
  sdm_names_clear(&names);
  return rc;
}

void sdm_writers_free(sdm_writers *w) {
  sdm_free(w->items);
  *w = (sdm_writers){0};
}

sdm_writer sdm_writers_owner(const sdm_writers *w, int64_t except) {
  for (size_t i = w->count; i-- > 0;) {
    if (w->items[i].claims && w->items[i].ready && w->items[i].id != except) return w->items[i];
  }
  return (sdm_writer){0};
}

/* A claim also fences a restored store that has taken the same epoch. */
bool sdm_writers_exclude(const sdm_writers *w, int64_t epoch, int64_t id) {
  const sdm_writer *own = NULL, *claim = NULL;
  for (size_t i = 0; i < w->count; i++) {
    if (w->items[i].epoch == epoch && w->items[i].id == id) own = &w->items[i];
    if (w->items[i].claims) claim = &w->items[i];
  }
  return (epoch > 0 && !own) || (claim && claim != own && claim->epoch >= epoch);
}

static int put_entry(const sdm_objects *o, const char *name, const sdm_fork *fork) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_buf_printf(&text, "sediment-writer 1\n");
  if (rc == 0 && fork) {
    rc = sdm_buf_printf(&text, "fork %" PRId64 " %" PRId64 "\n", fork->writer, fork->fingerprint);
  }
  if (rc == 0) rc = sdm_lines_add_checksum(&text);
  if (rc == 0) rc = sdm_object_put(o, SDM_TIER_WRITERS, name, &text);
  sdm_buf_free(&text);
  return rc;
}

int sdm_writer_register(const sdm_objects *o, const sdm_writer *w, const sdm_fork *fork) {
  char name[NAME_SIZE];
  if (w->epoch > SDM_TIER_EPOCH_MAX) return sdm_fail(SDM_CORRUPT, "the tier has no epoch left");
  name_of(w, name);
  return put_entry(o, name, fork);
}

int sdm_writer_withdraw(const sdm_objects *o, const sdm_writer *w) {
  char name[NAME_SIZE];
  name_of(w, name);
  return sdm_object_delete(o, SDM_TIER_WRITERS, name);
}

int sdm_writer_set_ready(const sdm_objects *o, int64_t epoch, int64_t id) {
  char name[NAME_SIZE];
  entry_name(epoch, id, "ready", name);
  return put_entry(o, name, NULL);
}

int sdm_writer_fetch_fork(const sdm_objects *o, const sdm_writer *w, sdm_fork *out) {
  char name[NAME_SIZE];
  sdm_buf text = SDM_BUF_INIT;
  sdm_lines l;
  name_of(w, name);
  int rc = sdm_object_get(o, SDM_TIER_WRITERS, name, 4096, &text);
  if (rc == 0) rc = sdm_lines_open(&l, (char *)text.data, text.size, "sediment-writer");
  if (rc == 0) {
    sdm_lines_expect(&l, "fork");
    out->writer = sdm_lines_number(&l, 0, INT64_MAX);
    out->fingerprint = sdm_lines_number(&l, INT64_MIN, INT64_MAX);
    rc = sdm_lines_close(&l);
  }
  sdm_buf_free(&text);
  if (rc != SDM_CORRUPT) return rc;
  return sdm_fail_within(rc, "the remote object " SDM_TIER_WRITERS "/%s: ", name);
}
