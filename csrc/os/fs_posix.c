/* The file table over POSIX and Linux. Paths are resolved by directory.h, and descriptors come from descriptor.h. */
#include "os/fs.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "os/descriptor.h"
#include "os/directory.h"
#include "os/disk.h"
#include "os/mapping.h"
#include "os/signals.h"

typedef struct posix_file {
  sdm_file file;
  sdm_descriptor descriptor;
  bool close_on_fork;
} posix_file;

/* A signal that interrupts a call has changed nothing: also not an fdatasync, whose failures are told by no EINTR. */
#define UNINTERRUPTED(rc, call) do (rc) = (call); while ((rc) < 0 && errno == EINTR)

static int fd_of(const sdm_file *f) { return ((const posix_file *)f)->descriptor.fd; }

/* Only regular files: a FIFO or a device in a file's place must neither block us nor be written to. */
static int check_regular(int fd, const char *path, int64_t *size) {
  struct stat st;
  if (fstat(fd, &st) < 0) return sdm_fail_errno(errno, "stat %s", path);
  *size = st.st_size;
  return S_ISREG(st.st_mode) ? 0 : sdm_fail(SDM_IO, "%s is not a regular file; move it away", path);
}

static int open_or_create(sdm_fs *fs, const sdm_location *at, int mode) {
  if (!fs->directory || !(mode & O_CREAT)) return sdm_openat(at->fd, at->name, mode, 0666);
  for (;;) {
    int fd = sdm_openat(at->fd, at->name, mode & ~O_CREAT, 0);
    if (fd >= 0 || errno != ENOENT) return fd;
    fd = sdm_directory_create(fs, at, false);
    if (fd >= 0 || errno != EEXIST) return fd;
  }
}

static int open_path(sdm_fs *fs, const char *path, int mode) {
  sdm_location at;
  if (sdm_locate(fs, path, &at) < 0) return -1;
  int fd = open_or_create(fs, &at, mode);
  sdm_location_release(&at);
  return fd;
}

/* What is written is never elsewhere: a link in a file's place would lead to a file that nobody meant. */
static int open_fd(sdm_fs *fs, const char *path, int flags, sdm_file *f) {
  int mode = O_NONBLOCK | (flags & SDM_OPEN_WRITE ? O_RDWR | O_NOFOLLOW : O_RDONLY) | (flags & SDM_OPEN_CREATE ? O_CREAT : 0), emptied = 0;
  int fd = open_path(fs, path, mode);
  if (fd < 0 && errno == ELOOP) return sdm_fail(SDM_IO, "%s is a symbolic link, which Sediment does not write through; replace it with a regular file", path);
  if (fd < 0) return sdm_fail_errno(errno, "open %s", path);
  int rc = flags & SDM_OPEN_DIRECTORY ? 0 : check_regular(fd, path, &f->opened_size);
  f->has_opened_size = !(flags & (SDM_OPEN_DIRECTORY | SDM_OPEN_FRESH));
  if (rc == 0 && flags & SDM_OPEN_FRESH) UNINTERRUPTED(emptied, ftruncate(fd, 0));
  if (emptied < 0) rc = sdm_fail_errno(errno, "truncate %s", path);
  if (rc == 0) return fd;
  close(fd);
  return rc;
}

static int open_descriptor(sdm_fs *fs, const char *path, int flags, posix_file *f) {
  f->close_on_fork = flags & SDM_OPEN_LOCKS;
  if (f->close_on_fork) sdm_close_on_fork_begin();
  f->descriptor.fd = open_fd(fs, path, flags, &f->file);
  if (f->close_on_fork) sdm_close_on_fork_end(&f->descriptor);
  return f->descriptor.fd;
}

static int posix_open(sdm_fs *fs, const char *path, int flags, sdm_file **out) {
  posix_file *f = sdm_calloc(1, sizeof *f);
  char *name = sdm_strdup(path);
  int fd = f && name ? open_descriptor(fs, path, flags, f) : sdm_no_memory();
  if (fd < 0) {
    sdm_free(name);
    sdm_free(f);
    return fd;
  }
  f->file.fs = sdm_fs_ref(fs);
  f->file.path = name;
  *out = &f->file;
  return 0;
}

static void posix_close_file(sdm_file *f) {
  if (!f) return;
  posix_file *p = (posix_file *)f;
  if (p->close_on_fork) sdm_descriptor_close(&p->descriptor);
  else close(fd_of(f));
  sdm_fs_unref(f->fs);
  sdm_free(f->path);
  sdm_free(f);
}

static int posix_read(sdm_file *f, void *bytes, size_t size, int64_t position, size_t *got) {
  size_t done = 0;
  while (done < size) {
    ssize_t n = pread(fd_of(f), (char *)bytes + done, size - done, (off_t)(position + (int64_t)done));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return sdm_fail_errno(errno, "read %s at position %lld", f->path, (long long)position);
    if (n == 0) break;
    done += (size_t)n;
  }
  *got = done;
  return 0;
}

static int posix_write(sdm_file *f, const void *bytes, size_t size, int64_t position) {
  size_t done = 0;
  while (done < size) {
    ssize_t n = sdm_pwrite(fd_of(f), (const char *)bytes + done, size - done, (off_t)(position + (int64_t)done));
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return sdm_fail_errno(n < 0 ? errno : ENOSPC, "write %zu bytes to %s at position %lld", size, f->path, (long long)position);
    done += (size_t)n;
  }
  return 0;
}

/* The kernel may have dropped the unwritten pages, so freeing the disk does not repair this. */
static int sync_failed(const char *call, const char *path) {
  return sdm_fail_cause(sdm_fail_errno(errno, "%s %s", call, path), false);
}

static int posix_sync(sdm_file *f) {
  int rc;
  UNINTERRUPTED(rc, fdatasync(fd_of(f)));
  return rc == 0 ? 0 : sync_failed("fdatasync", f->path);
}

static int posix_truncate(sdm_file *f, int64_t size) {
  int rc;
  UNINTERRUPTED(rc, sdm_ftruncate(fd_of(f), (off_t)size));
  return rc == 0 ? 0 : sdm_fail_errno(errno, "truncate %s to %lld bytes", f->path, (long long)size);
}

/* Writes only past the end of the file. glibc's posix_fallocate also rewrites existing bytes, which races with other processes. */
static int allocate_by_writing(sdm_file *f, int64_t size) {
  static const char zeros[16384];
  struct stat st;
  if (fstat(fd_of(f), &st) < 0) return sdm_fail_errno(errno, "stat %s", f->path);
  int rc = 0;
  for (int64_t at = st.st_size; rc == 0 && at < size; at += (int64_t)sizeof zeros) {
    rc = posix_write(f, zeros, size - at < (int64_t)sizeof zeros ? (size_t)(size - at) : sizeof zeros, at);
  }
  return rc;
}

static int posix_allocate(sdm_file *f, int64_t from, int64_t size) {
  struct stat st;
  if (fstat(fd_of(f), &st) < 0) return sdm_fail_errno(errno, "stat %s", f->path);
  /* These files are mapped, and a store into a mapping cannot report a full disk. */
  if (st.st_size == 0) sdm_disk_disable_cow(fd_of(f));
  int rc;
  UNINTERRUPTED(rc, sdm_fallocate(fd_of(f), (off_t)from, (off_t)(size - from)));
  if (rc < 0 && (errno == EOPNOTSUPP || errno == ENOSYS)) return allocate_by_writing(f, size);
  /* A full XFS rejects the call even if there is nothing to allocate. */
  if (rc < 0 && errno == ENOSPC && st.st_size >= size && st.st_blocks * 512 >= st.st_size) return 0;
  return rc == 0 ? 0 : sdm_fail_errno(errno, "reserve %lld bytes for %s", (long long)size, f->path);
}

static void fill_info(const struct stat *st, sdm_file_info *out) {
  out->size = (int64_t)st->st_size;
  out->modified_ms = (int64_t)st->st_mtim.tv_sec * 1000 + st->st_mtim.tv_nsec / 1000000;
  out->device = (uint64_t)st->st_dev;
  out->inode = (uint64_t)st->st_ino;
  out->links = (uint64_t)st->st_nlink;
  out->directory = S_ISDIR(st->st_mode);
  int64_t allocated = (int64_t)st->st_blocks * 512;
  out->unallocated = out->size > allocated ? out->size - allocated : 0;
}

static int posix_info(sdm_file *f, sdm_file_info *out) {
  struct stat st;
  if (fstat(fd_of(f), &st) < 0) return sdm_fail_errno(errno, "stat %s", f->path);
  fill_info(&st, out);
  return 0;
}

/* Since Linux 6.13, reading a file's times makes the next write update its inode. statx can leave them out. */
static int posix_quick_info(sdm_file *f, sdm_file_info *out) {
  enum { LINKS_AND_SIZE = 0x204 };
  struct { uint32_t mask, skipped[3], links, more_skipped[5]; uint64_t size, rest[26]; } st;       /* struct statx, which musl lacks */
  if (syscall(SYS_statx, fd_of(f), "", AT_EMPTY_PATH, LINKS_AND_SIZE, &st) < 0 || (st.mask & LINKS_AND_SIZE) != LINKS_AND_SIZE) return posix_info(f, out);
  *out = (sdm_file_info){.size = (int64_t)st.size, .links = st.links};
  return 0;
}

/* Only the owner may choose a file's time, but any writer may set it to the present. */
static int touch_if_older(sdm_file *f, int64_t ms) {
  sdm_file_info info = {0};
  int rc = posix_info(f, &info);
  if (rc < 0 || info.modified_ms >= ms || futimens(fd_of(f), NULL) == 0) return rc;
  return sdm_fail_errno(errno, "set the time of %s", f->path);
}

static int posix_set_modified(sdm_file *f, int64_t ms) {
  if (ms < 0) ms = 0;
  struct timespec times[2] = {{0, UTIME_OMIT}, {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}};
  if (futimens(fd_of(f), times) == 0) return 0;
  return errno == EPERM ? touch_if_older(f, ms) : sdm_fail_errno(errno, "set the time of %s", f->path);
}

static int lock_range(sdm_file *f, int64_t first, int64_t count, sdm_lock_mode mode, bool wait) {
  static const short types[] = {F_UNLCK, F_RDLCK, F_WRLCK};
  struct flock l = {.l_type = types[mode], .l_whence = SEEK_SET, .l_start = (off_t)first, .l_len = (off_t)count};
  int rc;
  UNINTERRUPTED(rc, fcntl(fd_of(f), wait ? F_OFD_SETLKW : F_OFD_SETLK, &l));
  if (rc == 0) return 0;
  if (errno == EAGAIN || errno == EACCES) return sdm_fail(SDM_LOCKED, "%s is locked by another process", f->path);
  return sdm_fail_errno(errno, "lock %s (a store needs a file system with OFD locks, such as ext4, XFS, Btrfs or tmpfs)", f->path);
}

static int posix_lock(sdm_file *f, int64_t byte, sdm_lock_mode mode, bool wait) { return lock_range(f, byte, 1, mode, wait); }
static int posix_share_range(sdm_file *f, int64_t first, int64_t count) { return lock_range(f, first, count, SDM_LOCK_SHARED, false); }

static int posix_probe_lock(sdm_file *f, int64_t first, int64_t count) {
  struct flock l = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = (off_t)first, .l_len = (off_t)count};
  int rc;
  UNINTERRUPTED(rc, fcntl(fd_of(f), F_OFD_GETLK, &l));
  if (rc < 0) return sdm_fail_errno(errno, "test a lock on %s", f->path);
  return l.l_type == F_UNLCK ? SDM_LOCK_NONE : l.l_type == F_RDLCK ? SDM_LOCK_SHARED : SDM_LOCK_EXCLUSIVE;
}

static int posix_map(sdm_file *f, size_t size, bool writable, void **out) {
  return sdm_mapping_open(fd_of(f), f->path, sdm_directory_root(f->fs), size, writable, out);
}

static void posix_unmap(sdm_fs *fs, void *map, size_t size) {
  (void)fs;
  sdm_mapping_close(map, size);
}

/* ---- system calls on paths, relative to pinned directories: -1 and errno on failure ---- */

static int hard_link(int from_dir, const char *from, int to_dir, const char *to) { return linkat(from_dir, from, to_dir, to, 0); }

static int on_two_paths(sdm_fs *fs, int (*call)(int, const char *, int, const char *), const char *from, const char *to) {
  sdm_location source, target;
  if (sdm_locate(fs, from, &source) < 0) return -1;
  int rc = sdm_locate(fs, to, &target);
  if (rc == 0) {
    rc = call(source.fd, source.name, target.fd, target.name);
    sdm_location_release(&target);
  }
  sdm_location_release(&source);
  return rc;
}

static int unlink_path(sdm_fs *fs, const char *path, int flags) {
  sdm_location at;
  if (sdm_locate(fs, path, &at) < 0) return -1;
  int rc = unlinkat(at.fd, at.name, flags);
  sdm_location_release(&at);
  return rc;
}

/* A directory outside a store has no permissions to inherit, and the umask may be 0, as in nginx.
** A setgid parent shows that its group is meant to share what is created in it. */
static mode_t private_mode(const char *path) {
  /* In C23, musl 1.2.3 cannot include libgen.h, which has dirname, beside string.h. */
  size_t length = strlen(path);
  while (length > 0 && path[length - 1] == '/') length--;
  while (length > 0 && path[length - 1] != '/') length--;
  char directory[PATH_MAX];
  struct stat parent;
  snprintf(directory, sizeof directory, "%.*s.", (int)length, path);
  bool is_shared = stat(directory, &parent) == 0 && (parent.st_mode & S_ISGID);
  return is_shared ? 0770 : 0750;
}

static int mkdir_path(sdm_fs *fs, const char *path) {
  sdm_location at;
  if (!fs->directory) return mkdirat(AT_FDCWD, path, private_mode(path));
  if (sdm_locate(fs, path, &at) < 0) return -1;
  int fd = sdm_directory_create(fs, &at, true);
  sdm_location_release(&at);
  return fd < 0 ? -1 : close(fd);
}

/* ---- paths ---- */

static int posix_path_info(sdm_fs *fs, const char *path, sdm_file_info *out) {
  struct stat st;
  if (sdm_stat_unverified(fs, path, &st) < 0) return sdm_fail_errno(errno, "stat %s", path);
  fill_info(&st, out);
  return 0;
}

static int posix_rename(sdm_fs *fs, const char *from, const char *to) {
  return on_two_paths(fs, renameat, from, to) == 0 ? 0 : sdm_fail_errno(errno, "rename %s to %s", from, to);
}

/* Not to another file system; not of a file of somebody else, where that is guarded; and not on every file system. */
static int posix_link(sdm_fs *fs, const char *from, const char *to) {
  if (on_two_paths(fs, hard_link, from, to) == 0) return 0;
  int error = errno, rc = sdm_fail_errno(error, "link %s to %s", from, to);
  return error == EXDEV || error == EPERM || error == EMLINK || error == ENOSYS || error == EOPNOTSUPP ? SDM_UNSUPPORTED : rc;
}

static int posix_unlink(sdm_fs *fs, const char *path) {
  return unlink_path(fs, path, 0) == 0 || errno == ENOENT ? 0 : sdm_fail_errno(errno, "unlink %s", path);
}

static int posix_make_dir(sdm_fs *fs, const char *path) {
  struct stat st;
  if (mkdir_path(fs, path) == 0) return 0;
  int error = errno;
  if (error == EEXIST && sdm_stat_unverified(fs, path, &st) == 0 && S_ISDIR(st.st_mode)) return 0;
  return sdm_fail_errno(error, "create the directory %s", path);
}

/* Of a link to a folder the link goes; what it leads to is none of ours. */
static int posix_remove_dir(sdm_fs *fs, const char *path) {
  if (unlink_path(fs, path, AT_REMOVEDIR) == 0 || errno == ENOENT) return 0;
  return errno == ENOTDIR && unlink_path(fs, path, 0) == 0 ? 0 : sdm_fail_errno(errno, "remove the directory %s", path);
}

/* The kernel's struct linux_dirent64. */
typedef struct listed_entry {
  uint64_t inode;
  int64_t next;
  unsigned short size;
  unsigned char type;
  char name[];
} listed_entry;

/* A rename waits for one getdents, but between two it can hide its file from both. A reader would
** then miss the segment of a swap. So this starts again until one call has had room for all. */
static int read_entries(int fd, const char *path, sdm_buf *entries) {
  enum { FIRST_ROOM = 32 << 10, GROWTH = 8, ENTRY_MAX = 512 };
  size_t room = FIRST_ROOM;
  for (;;) {
    int rc = entries->size == 0 ? sdm_buf_reserve(entries, room) : 0;
    if (rc < 0) return rc;
    size_t left = entries->capacity - entries->size;
    long size = syscall(SYS_getdents64, fd, entries->data + entries->size, left);
    bool is_removed = size < 0 && errno == ENOENT; /* readdir takes that for the end too. */
    if (size == 0 || is_removed) return 0;
    if (size < 0) return sdm_fail_errno(errno, "list %s", path);
    entries->size += (size_t)size;
    if (left - (size_t)size >= ENTRY_MAX) continue;
    if (lseek(fd, 0, SEEK_SET) < 0) return sdm_fail_errno(errno, "list %s", path);
    room = entries->capacity * GROWTH;
    sdm_buf_free(entries);
  }
}

static int posix_list(sdm_fs *fs, const char *path, sdm_names *out) {
  int fd = open_path(fs, path, O_RDONLY | O_DIRECTORY);
  if (fd < 0) return sdm_fail_errno(errno, "list the directory %s", path);
  sdm_buf entries = SDM_BUF_INIT;
  int rc = read_entries(fd, path, &entries);
  sdm_close(fd);
  for (size_t at = 0; rc == 0 && at < entries.size;) {
    const listed_entry *e = (const void *)(entries.data + at);
    if (strcmp(e->name, ".") != 0 && strcmp(e->name, "..") != 0) rc = sdm_names_add(out, e->name);
    at += e->size;
  }
  sdm_buf_free(&entries);
  if (rc < 0) sdm_names_clear(out);
  else sdm_names_sort(out);
  return rc;
}

static int posix_sync_dir(sdm_fs *fs, const char *path, bool *lost) {
  int fd = open_path(fs, path, O_RDONLY | O_DIRECTORY), rc;
  if (fd < 0) return sdm_fail_errno(errno, "open the directory %s", path);
  UNINTERRUPTED(rc, fsync(fd));
  if (rc < 0) rc = sync_failed("fsync the directory", path);
  if (rc < 0 && lost) *lost = true;
  close(fd);
  return rc;
}

static int posix_boot_id(sdm_fs *fs, uint8_t id[SDM_BOOT_ID]) {
  (void)fs;
  return sdm_boot_id(id);
}

static sdm_fs posix = {
  .open = posix_open, .close = posix_close_file, .read = posix_read, .write = posix_write, .sync = posix_sync, .truncate = posix_truncate,
  .allocate = posix_allocate, .info = posix_info, .set_modified = posix_set_modified, .lock = posix_lock, .map = posix_map,
  .unmap = posix_unmap, .path_info = posix_path_info, .rename = posix_rename, .link = posix_link, .unlink = posix_unlink,
  .make_dir = posix_make_dir, .remove_dir = posix_remove_dir, .list = posix_list, .sync_dir = posix_sync_dir,
  .boot_id = posix_boot_id, .quick_info = posix_quick_info, .share_range = posix_share_range, .probe_lock = posix_probe_lock, .descriptor = fd_of,
};

sdm_fs *sdm_fs_posix(void) { return &posix; }

int sdm_fs_pin(sdm_fs *fs, const char *path, sdm_pin_mode mode, sdm_fs **out) {
  if (fs == &posix || fs->directory) return sdm_directory_pin(fs, path, mode, out);
  *out = fs;
  return 0;
}
