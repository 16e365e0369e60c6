#include "log/admin/verify_objects.h"

#include <string.h>

#include "base/mem.h"
#include "log/read/reader.h"
#include "remote/manifest.h"

static bool is_reported(const sdm_verify_report *r, const char *key) {
  for (size_t i = 0; i < r->problem_count; i++) {
    const char *found = strstr(r->problems[i].file, key);
    if (found && strcmp(found, key) == 0) return true;
  }
  return false;
}

/* Returns 1, 0 if the tier is down, or an error. */
static int verify_object(sdm_log *l, sdm_verification *v, const sdm_manifest *m,
                         const sdm_uploaded_segment *u, sdm_file_kind kind) {
  char dir[SDM_KEY_MAX];
  int is_remote = sdm_log_is_remote_at(l, u->base_offset, &(int64_t){0});
  if (is_remote < 0) return is_remote;
  sdm_partition_key(u->writer, &m->topic_id, m->topic, m->partition, dir);
  char *key = sdm_segment_path(dir, u->base_offset, kind, "");
  if (!key) return sdm_no_memory();
  sdm_objects objects = {.remote = l->remote};
  int rc = 0, found = 0;
  if (!is_reported(v->report, key))
    found = sdm_object_verify(&objects, NULL, key, u->objects[kind]);
  if (found < 0 && u->next_offset > sdm_log_start(l)) {
    sdm_harm harm = is_remote && kind == SDM_FILE_LOG ? SDM_HARM_DATA : SDM_HARM_DERIVED;
    rc = sdm_report_problem(v, key, -1, u->base_offset, found, harm);
  }
  sdm_free(key);
  return rc < 0 ? rc : found == 0 || found == SDM_CORRUPT || found == SDM_NOT_FOUND;
}

int sdm_verify_objects(sdm_log *l, sdm_verification *v) {
  sdm_manifest m;
  int rc = sdm_manifest_read(l->fs, l->dir, &m);
  for (size_t i = 0; rc == 1 && l->remote && i < m.count; i++) {
    const sdm_uploaded_segment *u = &m.segments[i];
    for (int kind = 0; rc == 1 && kind < SDM_FILE_KINDS; kind++) {
      bool is_needed = u->objects[kind].size >= 0 && u->next_offset > sdm_log_start(l);
      if (is_needed) rc = verify_object(l, v, &m, u, (sdm_file_kind)kind);
    }
  }
  sdm_manifest_free(&m);
  return rc < 0 ? rc : 0;
}
