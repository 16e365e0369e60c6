/* For LD_PRELOAD: kills the process once it has removed a segment that compaction has replaced. */
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int unlinkat(int fd, const char *name, int flag) {
  int rc = (int)syscall(SYS_unlinkat, fd, name, flag);
  if (rc == 0 && strstr(name, ".log.deleted")) raise(SIGKILL);
  return rc;
}
