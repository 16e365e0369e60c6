#include "os/stream.h"

#include <errno.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/err.h"

int sdm_stream_read(FILE *stream, void *bytes, size_t size, int timeout_ms, size_t *got) {
  struct pollfd ready = {.fd = fileno(stream), .events = POLLIN};
  *got = 0;
  ssize_t n = poll(&ready, 1, timeout_ms);
  if (n == 0) return 1;
  if (n > 0) n = read(ready.fd, bytes, size);
  if (n < 0) return errno == EINTR || errno == EAGAIN ? 1 : sdm_fail_errno(errno, "cannot read");
  *got = (size_t)n;
  return n > 0;
}

bool sdm_stream_is_terminal(FILE *stream) { return isatty(fileno(stream)); }

int sdm_stream_close_pipe(FILE *stream, bool *has_exited) {
  int status = pclose(stream);
  if (status == -1) return -1;
  *has_exited = WIFEXITED(status);
  return *has_exited ? WEXITSTATUS(status) : WTERMSIG(status);
}
