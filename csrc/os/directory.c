#include "os/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/mem.h"
#include "os/descriptor.h"
#include "os/permissions.h"

struct sdm_directory {
  sdm_fs fs;
  atomic_int refs;
  sdm_directory *base; /* of the table that it was pinned through; NULL for a store */
  sdm_pin_mode mode;
  int fd;
  atomic_int fd_users; /* calls in flight, plus one while `held`; at 0, `fd` is closed */
  atomic_bool held;
  dev_t device;
  ino_t inode;
  mode_t denied;  /* permission bits that new entries do not get */
  bool has_model; /* new entries follow `model` if the store has another owner */
  sdm_permissions model;
  atomic_bool in_place[2]; /* the last new file [0] or directory [1] needed no adjustment */
  size_t path_size;
  char path[];
};

/* ---- resolving paths ---- */

static bool borrow_descriptor(sdm_directory *d) {
  int users = atomic_load(&d->fd_users);
  while (users > 0 && !atomic_compare_exchange_weak(&d->fd_users, &users, users + 1)) {
  }
  return users > 0;
}

static void return_descriptor(sdm_directory *d) {
  if (atomic_fetch_sub(&d->fd_users, 1) == 1) sdm_close(d->fd);
}

void sdm_location_release(const sdm_location *at) {
  if (at->lender) {
    return_descriptor(at->lender);
  } else if (at->fd >= 0) {
    sdm_close(at->fd);
  }
}

const char *sdm_directory_root(const sdm_fs *fs) {
  const sdm_directory *d = fs->directory;
  while (d && d->base) d = d->base;
  return d ? d->path : NULL;
}

/* Returns NULL if the path is outside the directory. */
static const char *relative_name(const sdm_directory *d, const char *path) {
  if (strncmp(path, d->path, d->path_size) != 0) return NULL;
  const char *rest = path + d->path_size;
  if (*rest && *rest != '/') return NULL;
  rest += strspn(rest, "/");
  return *rest ? rest : ".";
}

static int locate(sdm_directory *d, const char *path, sdm_location *out);

static int open_path(sdm_directory *base, const char *path, int flags, struct stat *st) {
  sdm_location at;
  if (locate(base, path, &at) < 0) return -1;
  int fd = sdm_openat(at.fd, at.name, flags, 0);
  sdm_location_release(&at);
  if (fd < 0 || fstat(fd, st) == 0) return fd;
  sdm_close(fd);
  return -1;
}

static int reopen(const sdm_directory *d) {
  struct stat st;
  int fd = open_path(d->base, d->path, O_PATH | O_DIRECTORY, &st);
  if (fd < 0 || (st.st_dev == d->device && st.st_ino == d->inode)) return fd;
  sdm_close(fd);
  errno = ENOENT;
  return -1;
}

static int locate(sdm_directory *d, const char *path, sdm_location *out) {
  for (; d; d = d->base) {
    const char *name = relative_name(d, path);
    if (!name) continue;
    bool borrowed = borrow_descriptor(d);
    *out = (sdm_location){borrowed ? d->fd : reopen(d), name, borrowed ? d : NULL};
    return out->fd < 0 ? -1 : 0;
  }
  *out = (sdm_location){AT_FDCWD, path, NULL};
  return 0;
}

static sdm_directory *nearest_held(sdm_directory *d) {
  while (d && d->mode == SDM_PIN_VERIFY) d = d->base;
  return d;
}

int sdm_locate(sdm_fs *fs, const char *path, sdm_location *out) {
  return locate(fs->directory, path, out);
}

/* ---- lifetime ---- */

int sdm_directory_pin(sdm_fs *fs, const char *path, sdm_pin_mode mode, sdm_fs **out) {
  struct stat st;
  size_t size = strlen(path);
  int fd = open_path(fs->directory, path, O_PATH | O_DIRECTORY, &st);
  if (fd < 0) return sdm_fail_errno(errno, "open the directory %s", path);
  sdm_directory *d = sdm_calloc(1, sizeof *d + size + 1);
  if (!d) {
    sdm_close(fd);
    return sdm_no_memory();
  }
  d->fs = *fs;
  d->fs.directory = d;
  d->base = sdm_fs_ref(fs)->directory;
  d->mode = mode;
  d->fd = fd;
  atomic_init(&d->fd_users, 1);
  atomic_init(&d->held, true);
  d->device = st.st_dev;
  d->inode = st.st_ino;
  d->path_size = size;
  memcpy(d->path, path, size + 1);
  if (mode == SDM_PIN_VERIFY) sdm_fs_close_directory(&d->fs);
  *out = sdm_fs_ref(&d->fs);
  return 0;
}

void sdm_fs_hold_directory(sdm_fs *fs) {
  sdm_directory *d = fs->directory;
  if (!d || atomic_load(&d->fd_users) > 0) return;
  d->fd = reopen(d);
  if (d->fd < 0) return;
  atomic_store(&d->fd_users, 1);
  atomic_store(&d->held, true);
}

void sdm_fs_close_directory(sdm_fs *fs) {
  sdm_directory *d = fs->directory;
  if (d && atomic_exchange(&d->held, false)) return_descriptor(d);
}

sdm_fs *sdm_fs_ref(sdm_fs *fs) {
  if (fs->directory) atomic_fetch_add(&fs->directory->refs, 1);
  return fs;
}

void sdm_fs_unref(sdm_fs *fs) {
  sdm_directory *d = fs ? fs->directory : NULL;
  while (d && atomic_fetch_sub(&d->refs, 1) == 1) {
    sdm_directory *base = d->base;
    sdm_fs_close_directory(&d->fs);
    sdm_free(d);
    d = base;
  }
}

/* ---- what new entries inherit ---- */

static int stat_path(sdm_directory *d, const char *path, struct stat *st) {
  sdm_location at;
  if (locate(d, path, &at) < 0) return -1;
  int rc = fstatat(at.fd, at.name, st, 0);
  sdm_location_release(&at);
  return rc;
}

int sdm_stat_unverified(sdm_fs *fs, const char *path, struct stat *st) {
  sdm_directory *d = fs->directory;
  return stat_path(d && atomic_load(&d->held) ? d : nearest_held(d), path, st);
}

/* Read each time, so that chown and chmod on an open store take effect. */
static int inherited_permissions(sdm_directory *d, sdm_permissions *out) {
  struct stat st;
  sdm_directory *store = d;
  while (store->base) store = store->base;
  if (stat_path(store, store->path, &st) < 0) return -1;
  *out = (sdm_permissions){st.st_uid, st.st_gid, st.st_mode & ~d->denied};
  /* In a sticky directory only a file's owner may replace it, so follow the store's first file. */
  if ((st.st_mode & S_ISVTX) && st.st_uid == 0 && borrow_descriptor(store)) {
    if (fstatat(store->fd, ".lock", &st, AT_SYMLINK_NOFOLLOW) == 0) out->owner = st.st_uid;
    return_descriptor(store);
  }
  if (d->has_model && d->model.owner != out->owner) *out = d->model;
  return 0;
}

int sdm_directory_create(sdm_fs *fs, const sdm_location *at, bool directory) {
  sdm_creation c = {.directory = directory, .scratch = -1};
  sdm_directory *d = fs->directory, *held = nearest_held(d);
  if (inherited_permissions(d, &c.permissions) < 0) return -1;
  /* An unfinished backup cannot be opened, so only the store itself needs atomic creation. */
  bool in_store = held && !held->base && at->fd != AT_FDCWD;
  bool prepare = in_store && !atomic_load(&held->in_place[directory]) && borrow_descriptor(held);
  if (prepare) c.scratch = held->fd;
  int fd = sdm_create_at(at->fd, at->name, &c);
  if (prepare) return_descriptor(held);
  if (in_store && fd >= 0) atomic_store(&held->in_place[directory], !c.adjusted);
  return fd;
}

int sdm_fs_restrict_like(sdm_fs *fs, const char *path) {
  struct stat st;
  sdm_directory *d = fs->directory;
  if (!d) return 0;
  if (stat_path(d, path, &st) < 0) return sdm_fail_errno(errno, "stat %s", path);
  mode_t access = S_ISDIR(st.st_mode) ? S_IXOTH : S_IROTH;
  if (!(st.st_mode & access << 3)) d->denied |= S_IRWXG;
  if (st.st_mode & access) return 0;
  d->denied |= S_IRWXO;
  /* The group bits may be meant for another group, or be the mask of an ACL. */
  sdm_permissions p;
  if (inherited_permissions(d, &p) < 0 || p.group != st.st_gid ||
      getxattr(path, "system.posix_acl_access", NULL, 0) > 0)
    d->denied |= S_IRWXG;
  return 0;
}

int sdm_fs_follow_owner(sdm_fs *fs, const char *path) {
  struct stat st;
  sdm_directory *d = fs->directory;
  if (!d) return fs->path_info(fs, path, &(sdm_file_info){0});
  if (stat_path(d, path, &st) < 0) return sdm_fail_errno(errno, "stat %s", path);
  d->model = (sdm_permissions){st.st_uid, st.st_gid, st.st_mode | (st.st_mode & 0444) >> 2};
  d->has_model = st.st_uid != 0;
  return 0;
}

static int change_permissions(sdm_directory *d, const sdm_permissions *p) {
  struct stat st;
  int fd = open_path(d, d->path, O_RDONLY | O_DIRECTORY, &st);
  if (fd < 0) return -1;
  int rc = sdm_permissions_apply(fd, p);
  sdm_close(fd);
  return rc;
}

int sdm_fs_inherit_permissions(sdm_fs *fs) {
  sdm_permissions p;
  sdm_directory *d = fs->directory;
  if (!d || (inherited_permissions(d, &p) == 0 && change_permissions(d, &p) >= 0)) return 0;
  return sdm_fail_errno(errno, "set the owner and mode of %s", d->path);
}

int sdm_fs_set_mode(sdm_fs *fs, unsigned mode) {
  struct stat st;
  sdm_directory *d = fs->directory;
  if (!d) return 0;
  int fd = open_path(d, d->path, O_RDONLY | O_DIRECTORY, &st), rc = fd;
  if (fd >= 0) {
    mode |= st.st_mode & S_ISGID;
    if ((st.st_mode & 07777) != mode) rc = fchmod(fd, mode);
    sdm_close(fd);
  }
  return rc < 0 ? sdm_fail_errno(errno, "set the mode of %s", d->path) : 0;
}
