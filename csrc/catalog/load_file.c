#include "catalog/load_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/xxh.h"

#define PREFIX "sediment.load-"
#define HEAD "sediment-load 1 "
#define UNFINISHED ".tmp" /* see sdm_fs_replace */

enum { HEAD_LINE = sizeof HEAD - 1 + 16 + 1, FILE_BYTES_MAX = 1 << 30 };

typedef struct file_name {
  char text[sizeof PREFIX + SDM_UUID_TEXT + sizeof UNFINISHED];
} file_name;

static file_name name_of(const sdm_topic_entry *topic, const char *suffix) {
  char id[SDM_UUID_TEXT + 1];
  file_name name;
  sdm_uuid_encode(&topic->id, id);
  snprintf(name.text, sizeof name.text, PREFIX "%s%s", id, suffix);
  return name;
}

static void head_line(const char *text, size_t size, char out[HEAD_LINE + 1]) {
  snprintf(out, HEAD_LINE + 1, HEAD "%016" PRIx64 "\n", sdm_hash64(text, size));
}

static bool is_intact(const char *bytes, size_t size) {
  char expected[HEAD_LINE + 1];
  if (size < HEAD_LINE) return false;
  head_line(bytes + HEAD_LINE, size - HEAD_LINE, expected);
  return memcmp(bytes, expected, HEAD_LINE) == 0;
}

/* Returns 1, or 0 if the file is missing. The caller frees the bytes. */
static int read_bytes(sdm_store *s, const char *name, char **bytes, size_t *size) {
  char *path = sdm_format("%s/%s", s->env.root, name);
  int rc = path ? sdm_fs_read_all(s->env.fs, path, FILE_BYTES_MAX, bytes, size) : sdm_no_memory();
  sdm_free(path);
  if (rc == SDM_NOT_FOUND) return 0;
  return rc < 0 ? rc : 1;
}

int sdm_load_file_read(sdm_store *s, const sdm_topic_entry *topic, sdm_buf *text) {
  file_name name = name_of(topic, "");
  char *bytes = NULL;
  size_t size = 0;
  int rc = read_bytes(s, name.text, &bytes, &size);
  if (rc <= 0) return rc;
  if (is_intact(bytes, size)) {
    rc = sdm_buf_append(text, bytes + HEAD_LINE, size - HEAD_LINE);
  } else {
    rc = sdm_fail(SDM_CORRUPT,
                  "%s/%s, which has the saved key and types of '%s', is corrupt; remove it, and "
                  "pass those options again",
                  s->env.root, name.text, topic->name);
  }
  sdm_free(bytes);
  return rc < 0 ? rc : 1;
}

static int write_held(sdm_store *s, const sdm_topic_entry *topic, const sdm_buf *bytes) {
  int rc = sdm_store_still_lists(s, topic->name, &topic->id);
  if (rc < 0) return rc;
  if (rc == 0) return sdm_store_topic_deleted(topic->name);
  file_name name = name_of(topic, "");
  return sdm_store_explain(
      s, sdm_fs_replace(s->env.fs, s->env.root, name.text, bytes->data, bytes->size));
}

int sdm_load_file_write(sdm_store *s, const sdm_topic_entry *topic, const char *text, size_t size) {
  char head[HEAD_LINE + 1];
  sdm_buf bytes = SDM_BUF_INIT;
  head_line(text, size, head);
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_buf_append(&bytes, head, HEAD_LINE);
  if (rc == 0) rc = sdm_buf_append(&bytes, text, size);
  if (rc == 0) rc = sdm_store_topics_hold(s);
  if (rc == 0) {
    rc = write_held(s, topic, &bytes);
    sdm_store_topics_release(s);
  }
  sdm_buf_free(&bytes);
  return rc;
}

static int remove_if_present(sdm_store *s, file_name name) {
  int rc = sdm_fs_has(s->env.fs, s->env.root, name.text);
  return rc <= 0 ? rc : sdm_fs_unlink_in(s->env.fs, s->env.root, name.text);
}

int sdm_load_file_remove(sdm_store *s, const sdm_topic_entry *topic) {
  int rc = remove_if_present(s, name_of(topic, UNFINISHED));
  return rc < 0 ? rc : remove_if_present(s, name_of(topic, ""));
}

int sdm_load_file_back_up(sdm_store *s, const sdm_topic_entry *topic, sdm_fs *fs, const char *to) {
  file_name name = name_of(topic, "");
  char *bytes = NULL;
  size_t size = 0;
  int rc = read_bytes(s, name.text, &bytes, &size);
  if (rc <= 0) return rc;
  rc = sdm_fs_replace(fs, to, name.text, bytes, size);
  sdm_free(bytes);
  return rc;
}
