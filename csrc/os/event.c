#include "os/event.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/err.h"
#include "base/mem.h"
#include "os/descriptor.h"
#include "os/host.h"
#include "os/thread.h"

struct sdm_event {
  sdm_event_calls calls;
  atomic_int refs;
  uint32_t fork_count;
  _Atomic uint64_t epoch;
  sdm_mutex lock; /* guards what follows */
  bool readable;
  int fd, listener, client;   /* -1 if absent */
  struct sockaddr_un address; /* of the listener */
};

static bool is_inherited(const sdm_event *e) { return e->fork_count != sdm_fork_count(); }

int sdm_event_check(const sdm_event *e) {
  if (!is_inherited(e)) return 0;
  return sdm_fail(SDM_FORKED, "the event descriptor was created before fork; create a new one");
}

int sdm_event_new(sdm_event **out) {
  int fd = sdm_avoid_standard_streams(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (fd < 0) return sdm_fail_errno(errno, "create an event descriptor");
  sdm_event *e = sdm_calloc(1, sizeof *e);
  if (!e) {
    close(fd);
    return sdm_no_memory();
  }
  e->calls = (sdm_event_calls){sdm_event_ref, sdm_event_unref, sdm_event_notify};
  e->fork_count = sdm_fork_count();
  e->fd = fd;
  e->listener = e->client = -1;
  sdm_mutex_init(&e->lock);
  *out = sdm_event_ref(e);
  return 0;
}

sdm_event *sdm_event_ref(sdm_event *e) {
  atomic_fetch_add(&e->refs, 1);
  return e;
}

void sdm_event_unref(sdm_event *e) {
  if (atomic_fetch_sub(&e->refs, 1) != 1) return;
  if (!is_inherited(e)) sdm_mutex_destroy(&e->lock);
  sdm_free(e);
}

int sdm_event_fd(const sdm_event *e) { return e->fd; }
uint64_t sdm_event_epoch(const sdm_event *e) { return atomic_load(&e->epoch); }

static void close_descriptor(int *fd) {
  if (*fd >= 0) close(*fd);
  *fd = -1;
}

static void stop_listening(sdm_event *e) {
  char *path = e->address.sun_path;
  close_descriptor(&e->listener);
  if (*path && !is_inherited(e)) {
    unlink(path);
    *strrchr(path, '/') = 0;
    rmdir(path);
  }
  *path = 0;
}

void sdm_event_close(sdm_event *e) {
  bool own = !is_inherited(e); /* One of the parent's threads may have held the lock. */
  if (own) sdm_mutex_lock(&e->lock);
  atomic_fetch_add(&e->epoch, 1);
  stop_listening(e);
  /* A forked child's copy of the socket would hide the close from the client. */
  if (own && e->client >= 0) shutdown(e->client, SHUT_RDWR);
  close_descriptor(&e->client);
  close_descriptor(&e->fd);
  if (own) sdm_mutex_unlock(&e->lock);
  sdm_event_unref(e);
}

void sdm_event_notify(sdm_event *e) {
  if (is_inherited(e)) return;
  sdm_mutex_lock(&e->lock);
  if (!e->readable && e->fd >= 0) {
    e->readable = true;
    /* This fails only if the client is gone or has unread bytes. */
    if (e->client >= 0) send(e->client, "!", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
    eventfd_write(e->fd, 1);
  }
  sdm_mutex_unlock(&e->lock);
}

static void accept_client(sdm_event *e) {
  int client = accept4(e->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (client < 0 && (errno == EAGAIN || errno == EINTR)) return;
  /* After any other failure, closing the listener disconnects the client, which can then retry. */
  close_descriptor(&e->client);
  e->client = sdm_avoid_standard_streams(client);
  stop_listening(e);
}

void sdm_event_drain(sdm_event *e) {
  if (is_inherited(e)) return;
  sdm_mutex_lock(&e->lock);
  atomic_fetch_add(&e->epoch, 1);
  if (e->readable) eventfd_read(e->fd, &(eventfd_t){0});
  e->readable = false;
  if (e->listener >= 0) accept_client(e);
  sdm_mutex_unlock(&e->lock);
}

static int listen_in(sdm_event *e, const char *parent) {
  static const char NAME[] = "/wake";
  char dir[sizeof e->address.sun_path - (sizeof NAME - 1)];
  bool fits = (size_t)snprintf(dir, sizeof dir, "%s/sediment-XXXXXX", parent) < sizeof dir;
  if (!fits || !mkdtemp(dir)) {
    return sdm_fail_errno(fits ? errno : ENAMETOOLONG, "create a directory in %s", parent);
  }
  e->address.sun_family = AF_UNIX;
  snprintf(e->address.sun_path, sizeof e->address.sun_path, "%s%s", dir, NAME);
  e->listener =
      sdm_avoid_standard_streams(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (e->listener >= 0 &&
      bind(e->listener, (const struct sockaddr *)&e->address, sizeof e->address) == 0 &&
      listen(e->listener, 1) == 0) {
    return 0;
  }
  int rc = sdm_fail_errno(errno, "listen on %s", e->address.sun_path);
  stop_listening(e);
  return rc;
}

int sdm_event_listen(sdm_event *e, const char **path) {
  const char *preferred = secure_getenv("TMPDIR");
  int rc = sdm_event_check(e);
  if (rc < 0) return rc;
  sdm_mutex_lock(&e->lock);
  stop_listening(e);
  /* Containers with a read-only root usually still have /dev/shm. */
  bool listens =
      (preferred && *preferred == '/' && listen_in(e, preferred) == 0) || listen_in(e, "/tmp") == 0;
  if (!listens) rc = listen_in(e, "/dev/shm");
  sdm_mutex_unlock(&e->lock);
  *path = e->address.sun_path;
  return rc;
}
