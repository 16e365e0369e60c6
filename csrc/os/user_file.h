/* Small files that belong to the user rather than to a store, such as ~/.aws/credentials. */
#ifndef SDM_OS_USER_FILE_H
#define SDM_OS_USER_FILE_H

#include <stdbool.h>
#include <time.h>

#include "base/buf.h"

/* Copies the path, with the home directory in place of a leading "~". */
void sdm_user_file_path(const char *path, char *out, size_t size);

/* Appends the content and a NUL. A missing file is empty, and so is any but a regular one. */
int sdm_user_file_read(const char *path, sdm_buf *out);

/* The ctime of a regular file, or else 0. */
int64_t sdm_user_file_changed_ms(const char *path);

/* Whether the file has this size and modification time. Archives drop the nanoseconds. */
bool sdm_user_file_matches(int directory, const char *name, size_t size, struct timespec modified);

/* Returns ENOSPC if appending this many bytes would fail for lack of space, EPIPE for a FIFO
** without a reader, or 0. */
int sdm_user_file_check_write(int fd, size_t size);

/* The free blocks of a file's disk if that has less than 1 MiB available, or else -1. Writes to
** ext4 and XFS fail while a few blocks are left. */
int64_t sdm_user_file_scarce_blocks(const char *path);

bool sdm_user_file_has_path(int fd, const char *path);

/* These two act only on an output, which is a file that is write-only or appends.
**
** If it has been deleted, this frees its space. Writes to the descriptor then fail with ENOSPC. */
void sdm_user_file_release(int fd);

/* If it no longer has that path, this opens the path in its place. Returns whether it has. */
bool sdm_user_file_reopen(int fd, const char *path, bool is_readable);

/* Returns a descriptor for sdm_user_file_matches, or -1, in which no file matches. */
int sdm_user_directory_open(const char *path);
void sdm_user_directory_close(int directory);

#endif
