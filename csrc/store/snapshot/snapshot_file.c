#include "store/snapshot/snapshot_file.h"

#include <string.h>

#include "base/mem.h"
#include "format/snapshot.h"
#include "table/shared_table.h"

static const char PREFIX[] = SDM_SNAPSHOT_PREFIX;
static const char UNFINISHED[] = ".tmp";
enum { PREFIX_SIZE = sizeof PREFIX - 1 };

char *sdm_snapshot_path(const sdm_topic *t, const char *name, const char *suffix) {
  char id[SDM_UUID_TEXT + 1];
  sdm_uuid_encode(&t->entry.id, id);
  return sdm_format("%s/%s%s%s%s%s", t->store->env.root, PREFIX, id, *name ? "-" : "", name, suffix);
}

/* Whose file it is that has this name; NULL: it is no snapshot. */
const char *sdm_snapshot_topic_id(const char *name) {
  return strncmp(name, PREFIX, PREFIX_SIZE) == 0 && strlen(name) >= PREFIX_SIZE + SDM_UUID_TEXT ? name + PREFIX_SIZE : NULL;
}

bool sdm_snapshot_find_topic(sdm_store *s, const char *id_text, char *name) {
  sdm_uuid id;
  if (sdm_uuid_decode(&id, id_text, SDM_UUID_TEXT) < 0) return false;
  sdm_mutex_lock(&s->lock);
  const sdm_topic_entry *e = sdm_topics_find_id(&s->topics, &id);
  if (e) memcpy(name, e->name, sizeof e->name);
  sdm_mutex_unlock(&s->lock);
  return e != NULL;
}

/* One that cannot go does not keep the others. */
static int remove_all(sdm_store *s, bool (*goes)(const sdm_store *s, const char *name, const void *context), const void *context) {
  sdm_names names = {0};
  sdm_failure first = {0};
  sdm_failure_note(&first, s->env.fs->list(s->env.fs, s->env.root, &names));
  for (size_t i = 0; i < names.count; i++) {
    if (sdm_snapshot_topic_id(names.items[i]) && goes(s, names.items[i], context))
      sdm_failure_note(&first, sdm_fs_unlink_in(s->env.fs, s->env.root, names.items[i]));
  }
  sdm_names_clear(&names);
  return sdm_failure_tell(&first);
}

static bool is_of(const sdm_store *s, const char *name, const void *id) {
  (void)s;
  return memcmp(sdm_snapshot_topic_id(name), id, SDM_UUID_TEXT) == 0;
}

int sdm_snapshots_remove(sdm_store *s, const sdm_uuid *topic_id) {
  char id[SDM_UUID_TEXT + 1];
  sdm_uuid_encode(topic_id, id);
  return remove_all(s, is_of, id);
}

static bool is_left_over(const sdm_store *s, const char *name, const void *context) {
  size_t size = strlen(name), suffix = sizeof UNFINISHED - 1;
  (void)context;
  if (size > suffix && strcmp(name + size - suffix, UNFINISHED) == 0) return true;
  if (s->rebooted && strstr(name, SDM_TABLE_SUFFIX ".next")) return true;
  for (size_t i = 0; i < s->topics.count; i++) {
    char id[SDM_UUID_TEXT + 1];
    sdm_uuid_encode(&s->topics.entries[i]->id, id);
    if (is_of(s, name, id)) return false;
  }
  return true;
}

void sdm_snapshots_drop_unlisted(sdm_store *s) { remove_all(s, is_left_over, NULL); }
