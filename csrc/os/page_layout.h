/* A shared mutex has another size on AArch64, which moves every later field of a control page. So a
** page names its layout in the padding of its first mutex, and one that came from the other
** architecture is rebuilt. A page of release 0.3.0 or earlier names none, and counts as native. */
#ifndef SDM_OS_PAGE_LAYOUT_H
#define SDM_OS_PAGE_LAYOUT_H

#include <string.h>

#include "os/shared_mutex.h"

/* Without their terminators. They differ in many bits, so that corruption cannot swap them. */
enum { SDM_LAYOUT_NAME_BYTES = 8 };

static inline const char *sdm_layout_name(bool is_native) {
  return (SDM_SHARED_MUTEX_BYTES == 48) == is_native ? "MUTEX:48" : "mutex-40";
}

static inline void sdm_layout_declare(sdm_shared_mutex *first) {
  memcpy(first->unused, sdm_layout_name(true), SDM_LAYOUT_NAME_BYTES);
}

static inline bool sdm_layout_is_foreign(const sdm_shared_mutex *first) {
  return memcmp(first->unused, sdm_layout_name(false), SDM_LAYOUT_NAME_BYTES) == 0;
}

#endif
