/* A listing beside renames, as a reader without the lock makes it during a swap. */
#include <pthread.h>
#include <stdio.h>

#include "log_fixture.h"
#include "test.h"

enum { FILES = 3000, LISTINGS = 50, NAME_SIZE = 32 };

static atomic_bool is_done;
static atomic_int renames;

static char *name_of(int number, char name[NAME_SIZE]) {
  snprintf(name, NAME_SIZE, "%020d.other", number);
  return name;
}

static void *rename_oldest(void *argument) {
  char from[NAME_SIZE], to[NAME_SIZE];
  for (int i = 0; !atomic_load(&is_done); i++) {
    fixture_rename(argument, name_of(i, from), name_of(i + FILES, to));
    atomic_fetch_add(&renames, 1);
  }
  return NULL;
}

static size_t count_files(const fixture *f) {
  sdm_names names = {0};
  sdm_fs *fs = sdm_fs_posix();
  CHECK_INT(fs->list(fs, f->dir, &names), 0);
  size_t count = names.count;
  sdm_names_clear(&names);
  return count;
}

TEST(a_large_listing_misses_no_renamed_file) {
  fixture f;
  pthread_t thread;
  char name[NAME_SIZE];
  fixture_begin(&f);
  fixture_open(&f);
  size_t expected = count_files(&f) + FILES;
  for (int i = 0; i < FILES; i++) fixture_write(&f, name_of(i, name), "", 0, -1);
  pthread_create(&thread, NULL, rename_oldest, &f);
  int wrong = 0;
  for (int overlapped = 0; overlapped < LISTINGS;) {
    int before = atomic_load(&renames);
    wrong += count_files(&f) < expected;
    overlapped += atomic_load(&renames) != before;
  }
  atomic_store(&is_done, true);
  pthread_join(thread, NULL);
  CHECK_INT(wrong, 0);
  fixture_end(&f);
}
