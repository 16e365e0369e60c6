/* Tells a directory from its copies. */
#ifndef SDM_OS_IDENTITY_H
#define SDM_OS_IDENTITY_H

#include "os/fs.h"

/* The number survives renames, bind mounts and reboots. A block-level clone shares it. */
int sdm_directory_identity(sdm_fs *fs, const char *path, int64_t *out);

#endif
