#include "os/permissions.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "os/descriptor.h"
#include "os/fs.h"

static mode_t mode_for(const sdm_permissions *p, bool directory) {
  return (p->mode | S_IRWXU) & (directory ? 02777 : 0666);
}

/* The caller lacks the privilege, the id is unmapped, or the file system has no such notion. */
static bool not_possible(void) {
  return errno == EPERM || errno == EACCES || errno == EINVAL || errno == EOPNOTSUPP ||
         errno == ENOSYS;
}

/* A group other than the store's gets no more than everyone does. With an inherited ACL the group
** bits are its mask, and must stay. */
static mode_t for_other_group(int fd, mode_t mode) {
  if (fgetxattr(fd, "system.posix_acl_access", NULL, 0) > 0) return mode;
  return mode & (S_IRWXU | (mode & S_IRWXO) << 3 | S_IRWXO);
}

int sdm_permissions_apply(int fd, const sdm_permissions *p) {
  struct stat st;
  if (fstat(fd, &st) < 0) return -1;
  mode_t mode = mode_for(p, S_ISDIR(st.st_mode)), current = st.st_mode & 07777;
  if (st.st_gid != p->group && fchown(fd, (uid_t)-1, p->group) < 0) {
    if (!not_possible()) return -1;
    mode = for_other_group(fd, mode);
  }
  if (current != mode && fchmod(fd, mode) < 0 && !not_possible()) return -1;
  if (st.st_uid != p->owner && fchown(fd, p->owner, (gid_t)-1) < 0 && !not_possible()) return -1;
  return current != mode || st.st_gid != p->group || st.st_uid != p->owner;
}

static int discard(int dir, const char *name, int fd, const sdm_creation *c) {
  int error = errno;
  if (fd >= 0) close(fd);
  unlinkat(dir, name, c->directory ? AT_REMOVEDIR : 0);
  errno = error;
  return -1;
}

static int create_in_place(int dir, const char *name, sdm_creation *c) {
  mode_t mode = mode_for(&c->permissions, c->directory);
  if (c->directory && mkdirat(dir, name, mode) < 0) return -1;
  int flags = c->directory ? O_RDONLY | O_DIRECTORY : O_RDWR | O_CREAT | O_EXCL;
  int fd = sdm_openat(dir, name, flags | O_NOFOLLOW, mode);
  if (fd < 0) return c->directory ? discard(dir, name, fd, c) : -1;
  int rc = sdm_permissions_apply(fd, &c->permissions);
  c->adjusted = rc != 0;
  return rc < 0 ? discard(dir, name, fd, c) : fd;
}

int sdm_create_at(int dir, const char *name, sdm_creation *c) {
  enum { NO_REPLACE = 1 }; /* RENAME_NOREPLACE, which musl does not declare */
  char temporary[sizeof SDM_SCRATCH_PREFIX + 16];
  uint64_t id;
  if (c->scratch < 0 || sdm_random(&id, sizeof id) < 0) return create_in_place(dir, name, c);
  snprintf(temporary, sizeof temporary, SDM_SCRATCH_PREFIX "%016" PRIx64, id);
  int fd = create_in_place(c->scratch, temporary, c);
  if (fd < 0 && errno != EACCES && errno != ENOSPC) return -1;
  if (fd >= 0) {
    if (syscall(SYS_renameat2, c->scratch, temporary, dir, name, NO_REPLACE) == 0) return fd;
    discard(c->scratch, temporary, fd, c);
    if (errno == EEXIST) return -1;
  }
  /* The target may be on another file system, or on one that lacks RENAME_NOREPLACE. */
  return create_in_place(dir, name, c);
}
