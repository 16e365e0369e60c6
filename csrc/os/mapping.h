/* Shared file mappings that cannot crash the host process.
**
** Touching a mapping past the end of a truncated file raises SIGBUS. For these mappings a handler
** substitutes a private page of zeros, and their users detect that. Any other SIGBUS goes to the
** handler that was installed before.
*/
#ifndef SDM_OS_MAPPING_H
#define SDM_OS_MAPPING_H

#include <stdbool.h>
#include <stddef.h>

int sdm_mapping_open(int fd, const char *path, size_t size, bool writable, void **out);
void sdm_mapping_close(void *start, size_t size);

/* Returns SDM_TOO_LARGE if `count` more mappings would leave the host program too few. */
int sdm_mapping_check_room(size_t count);

#endif
