#include "base/library.h"

#include <dlfcn.h>
#include <stddef.h>

#include "base/err.h"

int sdm_library_find(const char *library, const char *name, void *_Atomic *slot) {
  if (*slot) return 0;
  void *handle = dlopen(library, RTLD_NOW | RTLD_LOCAL);
  void *address = handle ? dlsym(handle, name) : NULL;
  if (!address) return sdm_fail(SDM_IO, "cannot load %s", dlerror());
  *slot = address;
  return 0;
}
