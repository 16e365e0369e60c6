/* For the targets whose checks are written in Lua. They run in the project's root directory. */
#ifndef SPEC_FUZZ_SCRIPT_H
#define SPEC_FUZZ_SCRIPT_H

#include "fuzz/fuzz.h"

/* Calls the function that the file returns with the input, and aborts if that raises an error.
** Only the first call loads the file. */
void fuzz_run_script(const char *path, const uint8_t *data, size_t size);

#endif
