#include "os/user_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"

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

static bool lacks_space(int fd, const struct stat *info, size_t size) {
  if (S_ISCHR(info->st_mode)) return write(fd, "", 0) < 0 && errno == ENOSPC;
  struct statvfs disk;
  if (!S_ISREG(info->st_mode) || fstatvfs(fd, &disk) != 0) return false;
  if ((uint64_t)disk.f_bavail * disk.f_frsize >= size) return false;
  /* The bytes may still fit into the file's last block, or into the blocks reserved for root. */
  return fallocate(fd, FALLOC_FL_KEEP_SIZE, info->st_size, (off_t)size) != 0 && errno == ENOSPC;
}

static bool exceeds_size_limit(const struct stat *info, size_t size) {
  struct rlimit limit;
  if (!S_ISREG(info->st_mode) || getrlimit(RLIMIT_FSIZE, &limit) != 0) return false;
  return limit.rlim_cur != RLIM_INFINITY && (rlim_t)info->st_size + size > limit.rlim_cur;
}

static bool lacks_reader(int fd, const struct stat *info) {
  struct pollfd state = {.fd = fd};
  return S_ISFIFO(info->st_mode) && poll(&state, 1, 0) > 0 && (state.revents & POLLERR);
}

int sdm_user_file_check_write(int fd, size_t size) {
  struct stat opened;
  if (fstat(fd, &opened) != 0) return 0;
  if (lacks_space(fd, &opened, size)) return ENOSPC;
  if (exceeds_size_limit(&opened, size)) return EFBIG;
  return lacks_reader(fd, &opened) ? EPIPE : 0;
}

bool sdm_user_file_can_overwrite(int fd, int64_t end) {
  struct stat opened;
  bool appends = fcntl(fd, F_GETFL) & O_APPEND;
  return !appends && fstat(fd, &opened) == 0 && S_ISREG(opened.st_mode) && end <= opened.st_size;
}

int64_t sdm_user_file_position(int fd) { return lseek(fd, 0, SEEK_CUR); }

bool sdm_user_file_has_path(int fd, const char *path) {
  struct stat opened, named;
  return fstat(fd, &opened) == 0 && stat(path, &named) == 0 && named.st_dev == opened.st_dev &&
         named.st_ino == opened.st_ino;
}

bool sdm_user_file_is_deleted(int fd, const char *path) {
  struct stat info;
  if (fstat(fd, &info) == 0) return S_ISREG(info.st_mode) && info.st_nlink == 0;
  /* FUSE and NFS may forget a deleted file. If the path exists, only the handle is stale. */
  bool is_forgotten = errno == ENOENT || errno == ESTALE;
  return is_forgotten && stat(path, &info) != 0 && errno == ENOENT;
}

static int open_in_place(int fd, const char *path, int flags) {
  int fresh = open(path, flags | O_APPEND | O_NONBLOCK | O_CLOEXEC, 0666);
  if (fresh < 0) return errno;
  int error = fcntl(fresh, F_SETFL, O_APPEND) == 0 && dup2(fresh, fd) >= 0 ? 0 : errno;
  close(fresh);
  return error;
}

/* In C23, the header of dirname conflicts with string.h in musl 1.2.3. */
static bool is_directory_on_device(const char *path, dev_t device) {
  char parent[PATH_MAX];
  struct stat directory;
  const char *slash = strrchr(path, '/');
  snprintf(parent, sizeof parent, "%.*s.", slash ? (int)(slash + 1 - path) : 0, path);
  return stat(parent, &directory) == 0 && directory.st_dev == device;
}

static bool has_name(const struct stat *file) {
  return S_ISREG(file->st_mode) && file->st_nlink > 0;
}

int sdm_user_file_reopen(int fd, const char *path, bool is_readable) {
  int flags = fcntl(fd, F_GETFL), mode = is_readable ? O_RDWR : O_WRONLY;
  bool is_output = flags >= 0 && (!is_readable || (flags & O_APPEND));
  if (!is_output || sdm_user_file_has_path(fd, path)) return 0;
  bool is_deleted = sdm_user_file_is_deleted(fd, path);
  if (is_deleted && is_readable) return 0; /* Its script may need the contents. */
  struct stat opened = {0};
  bool is_unreachable = !is_deleted && fstat(fd, &opened) != 0;
  /* A move within the volume frees no space, and may be the script's own. */
  if (has_name(&opened) && is_directory_on_device(path, opened.st_dev)) return 0;
  /* If the file's volume was unmounted, a new file would lie beneath the mount point, where the
  ** next mount hides it. A FIFO is its reader's to create. */
  bool may_be_unmounted = is_unreachable || has_name(&opened);
  if (may_be_unmounted || S_ISFIFO(opened.st_mode)) return open_in_place(fd, path, mode);
  /* The new file may need the space of the deleted one. Until it exists, writes must fail. */
  open_in_place(fd, "/dev/full", O_WRONLY);
  return open_in_place(fd, path, mode | O_CREAT);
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
