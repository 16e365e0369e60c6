#include "os/user_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "os/signals.h"

enum { FILE_MAX = 16 << 20 };

/* nginx removes HOME from the environment of its workers. */
void sdm_user_file_path(const char *path, char *out, size_t size) {
  char buffer[4096];
  struct passwd entry, *user = NULL;
  const char *home = "";
  if (strncmp(path, "~/", 2) == 0) {
    path++;
    home = getenv("HOME");
    if (!home || !*home) getpwuid_r(geteuid(), &entry, buffer, sizeof buffer, &user);
    if (!home || !*home) home = user ? user->pw_dir : "~";
  }
  snprintf(out, size, "%s%s", home, path);
}

int sdm_user_file_read(const char *path, sdm_buf *out) {
  struct stat info = {0};
  int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY), rc = 0;
  int error = fd < 0 || fstat(fd, &info) != 0 ? errno : 0;
  for (ssize_t n = S_ISREG(info.st_mode); n != 0 && !error;) {
    if ((rc = sdm_buf_reserve(out, 4096)) != 0) break;
    n = read(fd, out->data + out->size, out->capacity - out->size);
    if (n < 0 && errno != EINTR) error = errno;
    if (n > 0) out->size += (size_t)n;
    if (out->size > FILE_MAX) error = EFBIG;
  }
  if (fd >= 0) close(fd);
  if (error && error != ENOENT && error != ENOTDIR) {
    return sdm_fail_errno(error, "cannot read %s", path);
  }
  return rc == 0 ? sdm_buf_append(out, "", 1) : rc;
}

int64_t sdm_user_file_changed_ms(const char *path) {
  struct stat info;
  if (stat(path, &info) != 0 || !S_ISREG(info.st_mode)) return 0;
  return (int64_t)info.st_ctim.tv_sec * 1000 + info.st_ctim.tv_nsec / 1000000;
}

int sdm_user_directory_open(const char *path) {
  return open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

void sdm_user_directory_close(int directory) {
  if (directory >= 0) close(directory);
}

bool sdm_user_file_matches(int directory, const char *name, size_t size, struct timespec modified) {
  struct stat info;
  return fstatat(directory, name, &info, 0) == 0 && (size_t)info.st_size == size &&
         info.st_mtim.tv_sec == modified.tv_sec &&
         (info.st_mtim.tv_nsec == modified.tv_nsec || info.st_mtim.tv_nsec == 0);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk) {
  (void)st, (void)type, (void)walk;
  return remove(path);
}

int sdm_temporary_remove(const char *path) {
  if (nftw(path, remove_entry, 8, FTW_DEPTH | FTW_PHYS) == 0) return 0;
  return sdm_fail_errno(errno, "cannot remove %s", path);
}

/* The subdirectory marks a copy: it is created under the lock, and outlasts all of its data. */
static void remove_if_stale(const char *path) {
  struct stat st;
  int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (fd < 0) return;
  bool is_copy = fstat(fd, &st) == 0 && st.st_uid == geteuid() &&
                 faccessat(fd, "disposable-store", F_OK, 0) == 0;
  if (is_copy && flock(fd, LOCK_EX | LOCK_NB) == 0) sdm_temporary_remove(path);
  close(fd);
}

static const char *temporary_directory(void) {
  const char *path = getenv("TMPDIR");
  return path && *path ? path : "/tmp";
}

int sdm_temporary_create(char *path) {
  static const char PREFIX[] = "sediment-dry-run-";
  const char *parent = temporary_directory();
  DIR *dir = opendir(parent);
  for (struct dirent *entry; dir && (entry = readdir(dir));) {
    snprintf(path, PATH_MAX, "%s/%s", parent, entry->d_name);
    if (strncmp(entry->d_name, PREFIX, sizeof PREFIX - 1) == 0) remove_if_stale(path);
  }
  if (dir) closedir(dir);
  snprintf(path, PATH_MAX, "%s/%sXXXXXX", parent, PREFIX);
  int fd = mkdtemp(path) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (fd >= 0 && flock(fd, LOCK_EX) == 0 && mkdirat(fd, "disposable-store", 0700) == 0) return 0;
  return sdm_fail_errno(errno, "cannot create a temporary directory in %s", parent);
}

static int fail_anonymous(int error, const char *verb) {
  return sdm_fail_errno(error, "cannot %s a temporary file in %s (see $TMPDIR)", verb,
                        temporary_directory());
}

int sdm_anonymous_file_create(int *file) {
  char path[PATH_MAX];
  *file = open(temporary_directory(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (*file >= 0) return 0;
  /* Some file systems lack O_TMPFILE. */
  snprintf(path, sizeof path, "%s/sediment-XXXXXX", temporary_directory());
  *file = mkostemp(path, O_CLOEXEC);
  if (*file < 0) return fail_anonymous(errno, "create");
  unlink(path);
  return 0;
}

int sdm_anonymous_file_write(int file, const void *bytes, size_t size, int64_t position) {
  for (size_t done = 0; done < size;) {
    ssize_t n = sdm_pwrite(file, (const char *)bytes + done, size - done, position + (off_t)done);
    if (n < 0 && errno != EINTR) return fail_anonymous(errno, "write");
    if (n > 0) done += (size_t)n;
  }
  return 0;
}

int sdm_anonymous_file_read(int file, void *bytes, size_t size, int64_t position) {
  for (size_t done = 0; done < size;) {
    ssize_t n = pread(file, (char *)bytes + done, size - done, position + (off_t)done);
    if (n == 0 || (n < 0 && errno != EINTR)) return fail_anonymous(n == 0 ? EIO : errno, "read");
    if (n > 0) done += (size_t)n;
  }
  return 0;
}

void sdm_anonymous_file_close(int file) { close(file); }
