#include "store/load_settings.h"

#include "catalog/load_file.h"
#include "store/topic.h"

int sdm_topic_read_load_settings(sdm_topic *t, sdm_buf *text) {
  int rc = sdm_topic_check(t);
  return rc < 0 ? rc : sdm_load_file_read(t->store, &t->entry, text);
}

int sdm_topic_write_load_settings(sdm_topic *t, const char *text, size_t size) {
  int rc = sdm_topic_check(t);
  return rc < 0 ? rc : sdm_load_file_write(t->store, &t->entry, text, size);
}
