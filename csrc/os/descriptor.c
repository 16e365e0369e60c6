#include "os/descriptor.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "os/thread.h"

void sdm_close(int fd) {
  int error = errno;
  close(fd);
  errno = error;
}

/* Occupies closed standard streams, so that no later file is exposed to another thread's output
** even briefly. Reads and writes on an O_PATH descriptor fail as they do on a closed one. */
static void occupy_standard_streams(void) {
  int fd;
  do {
    fd = open("/dev/null", O_PATH | O_CLOEXEC);
  } while (fd >= 0 && fd <= STDERR_FILENO);
  if (fd >= 0) close(fd);
}

int sdm_avoid_standard_streams(int fd) {
  if (fd < 0 || fd > STDERR_FILENO) return fd;
  int moved = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  sdm_close(fd);
  if (moved >= 0) occupy_standard_streams();
  return moved;
}

int sdm_openat(int dir, const char *name, int flags, mode_t mode) {
  int fd;
  do {
    fd = openat(dir, name, flags | O_CLOEXEC, mode);
  } while (fd < 0 && errno == EINTR);
  return sdm_avoid_standard_streams(fd);
}

static sdm_mutex list_lock = SDM_MUTEX_INIT;
static sdm_descriptor list = {-1, &list, &list};

static void unlock_list(void) { sdm_mutex_unlock(&list_lock); }

void sdm_close_on_fork_begin(void) { sdm_mutex_lock(&list_lock); }

void sdm_close_on_fork_end(sdm_descriptor *d) {
  if (d->fd >= 0) {
    d->next = list.next;
    d->previous = &list;
    list.next->previous = d;
    list.next = d;
  }
  unlock_list();
}

void sdm_descriptor_close(sdm_descriptor *d) {
  sdm_mutex_lock(&list_lock);
  d->previous->next = d->next;
  d->next->previous = d->previous;
  if (d->fd >= 0) close(d->fd);
  unlock_list();
}

static void close_in_child(void) {
  for (sdm_descriptor *d = list.next; d != &list; d = d->next) {
    if (d->fd >= 0) close(d->fd);
    d->fd = -1;
  }
  unlock_list();
}

/* The priority makes this the first handler to run in the child, so that others can close files. */
__attribute__((constructor(101))) static void install_fork_handlers(void) {
  pthread_atfork(sdm_close_on_fork_begin, unlock_list, close_in_child);
}
