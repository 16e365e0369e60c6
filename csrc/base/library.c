#include "base/library.h"

#include <dlfcn.h>
#include <errno.h>
#include <stddef.h>

#include "base/err.h"

int sdm_library_find(const char *library, const char *name, void *_Atomic *slot) {
  if (*slot) return 0;
  errno = 0;
  void *handle = dlopen(library, RTLD_NOW | RTLD_LOCAL);
  void *address = handle ? dlsym(handle, name) : NULL;
  if (!address) {
    const char *reason = dlerror();
    bool lacks_resources = errno == EMFILE || errno == ENFILE || errno == ENOMEM;
    return sdm_fail_cause(sdm_fail(SDM_IO, "cannot load %s", reason), lacks_resources);
  }
  *slot = address;
  return 0;
}

void sdm_library_pin(const void *inside) {
  Dl_info info;
  if (!dladdr(inside, &info) || !info.dli_fname) return;
  /* This fails for the main program. The host must not find that error in its own dlerror(). */
  if (!dlopen(info.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE)) dlerror();
}
