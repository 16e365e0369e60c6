#ifndef SDM_OS_DISK_H
#define SDM_OS_DISK_H

#include "os/fs.h"

/* As in df, the blocks that are reserved for root count neither as free nor towards the total. */
int sdm_disk_space(sdm_fs *fs, const char *directory, int64_t *free_bytes, int64_t *total_bytes);

#endif
