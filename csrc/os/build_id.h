/* The GNU build id, a hash that the linker stores in an executable or a shared library. */
#ifndef SDM_OS_BUILD_ID_H
#define SDM_OS_BUILD_ID_H

#include <stddef.h>

/* Returns the id of the loaded file that contains `address`, or NULL if that has none. */
const char *sdm_build_id(const void *address, size_t *size);

#endif
