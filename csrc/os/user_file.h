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

/* Returns ENOSPC if appending this many bytes would fail for lack of space, EFBIG if it would
** exceed the process's limit, EPIPE for a pipe without a reader, or 0. */
int sdm_user_file_check_write(int fd, size_t size);

/* Whether a write that ends at this position leaves the file's size as it is. */
bool sdm_user_file_can_overwrite(int fd, int64_t end);

/* Returns -1 for a pipe. */
int64_t sdm_user_file_position(int fd);

bool sdm_user_file_has_path(int fd, const char *path);

bool sdm_user_file_is_deleted(int fd, const char *path);

/* Opens the path for appending, in place of a write-only file that was deleted, or of an output
** that has lost its volume. Returns why that has failed, or 0. The deleted file is freed either
** way. */
int sdm_user_file_reopen(int fd, const char *path, bool is_readable);

/* Returns a descriptor for sdm_user_file_matches, or -1, in which no file matches. */
int sdm_user_directory_open(const char *path);
void sdm_user_directory_close(int directory);

#endif
