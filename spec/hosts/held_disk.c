/* For LD_PRELOAD: a disk whose syncs last until the test releases them. The test is files in the
** directory $HELD_DISK. While `on` exists, a sync creates `held` and waits for its removal, which
** only a timer of the event loop does. So a loop that waits for a sync, directly or through a lock,
** never releases it. The shim then creates `blocked` and gives up. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PATIENCE_MS = 20000 };

static int touch(const char *name, int flags) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s", getenv("HELD_DISK"), name);
  int fd = open(path, O_RDONLY | O_CLOEXEC | flags, 0666);
  return fd >= 0 && close(fd) == 0;
}

/* Nothing is synced, since these tests lose no power. */
static int hold(void) {
  if (!touch("on", 0)) return 0;
  touch("held", O_CREAT);
  for (int ms = 0; touch("held", 0) && touch("on", 0) && !touch("blocked", 0); ms++) {
    if (ms == PATIENCE_MS || syscall(SYS_gettid) == getpid()) touch("blocked", O_CREAT);
    usleep(1000);
  }
  return 0;
}

int fsync(int fd) { return (void)fd, hold(); }
int fdatasync(int fildes) { return (void)fildes, hold(); }
int syncfs(int fd) { return (void)fd, hold(); }
