#include "os/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/statvfs.h>

#include "os/directory.h"

int sdm_disk_space(sdm_fs *fs, const char *directory, int64_t *free_bytes, int64_t *total_bytes) {
  sdm_location at;
  struct statvfs v;
  if (sdm_locate(fs, directory, &at) < 0) return sdm_fail_errno(errno, "cannot open %s", directory);
  int rc = at.fd == AT_FDCWD ? statvfs(at.name, &v) : fstatvfs(at.fd, &v);
  sdm_location_release(&at);
  if (rc < 0) return sdm_fail_errno(errno, "cannot get the free space of %s", directory);
  *free_bytes = (int64_t)(v.f_bavail * v.f_frsize);
  *total_bytes = *free_bytes + (int64_t)((v.f_blocks - v.f_bfree) * v.f_frsize);
  return 0;
}
