/* A process that resolved a partition's path just before its topic was deleted can still create a
** file in the renamed directory, even while that directory is being removed. */
#include <string.h>

#include "catalog/folders.h"
#include "store_fixture.h"

static const char *late_name;
static int late_files;
static char late_path[600];

static int create_then_remove_dir(sdm_fs *fs, const char *path) {
  if (late_files > 0) {
    late_files--;
    snprintf(late_path, sizeof late_path, "%s/%s", path, late_name);
    FILE *file = fopen(late_path, "w");
    if (CHECK(file)) fclose(file);
  }
  return sdm_fs_posix()->remove_dir(fs, path);
}

/* Deletes the topic, and removes its directory while `name` appears in it `times` times. */
static int remove_with_late_file(store_fixture *f, const char *name, int times, int64_t *removed) {
  store_open(f, (sdm_store_options){0});
  must(sdm_store_delete_topic(f->store, "t", false, T0));
  sdm_fs late = *sdm_fs_posix(), *real = f->store->env.fs;
  late.remove_dir = create_then_remove_dir;
  late_name = name;
  late_files = times;
  f->store->env.fs = &late;
  int rc = sdm_folders_unlink(f->store, INT64_MAX, removed);
  f->store->env.fs = real;
  return rc;
}

static bool exists(const char *path) {
  return sdm_fs_posix()->path_info(sdm_fs_posix(), path, &(sdm_file_info){0}) == 0;
}

TEST(late_files_of_the_partition_are_removed_with_it) {
  for (int times = 1; times <= 3; times++) {
    store_fixture f = {0};
    int64_t removed = 0;
    CHECK_INT(remove_with_late_file(&f, SDM_CONTROL_NAME, times, &removed), 0);
    CHECK_INT(removed, 1);
    CHECK_INT(late_files, 0);
    *strrchr(late_path, '/') = 0;
    CHECK(!exists(late_path));
    store_remove(&f);
  }
}

TEST(a_late_foreign_file_is_kept_and_reported) {
  store_fixture f = {0};
  CHECK_INT(remove_with_late_file(&f, "notes.txt", 1, &(int64_t){0}), SDM_EXISTS);
  CHECK(exists(late_path));
  store_remove(&f);
}

TEST(removal_ends_if_files_keep_appearing) {
  store_fixture f = {0};
  CHECK_INT(remove_with_late_file(&f, SDM_CONTROL_NAME, 1000, &(int64_t){0}), SDM_IO);
  CHECK(late_files > 0);
  store_remove(&f);
}
