#include "os/signals.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/library.h"

static volatile sig_atomic_t caught, is_sigpipe_excused;

static void note(int signal) {
  if (!caught) caught = signal;
}

static void note_sigpipe(int number) {
  if (is_sigpipe_excused) return;
  note(number);
  signal(number, SIG_DFL);
}

static void handle(int signal, void (*handler)(int), unsigned flags) {
  struct sigaction now, ours = { .sa_handler = handler, .sa_flags = (int)(flags | SA_RESTART) };
  sigemptyset(&ours.sa_mask);
  if (sigaction(signal, NULL, &now) == 0 && !(now.sa_flags & SA_SIGINFO) && now.sa_handler == SIG_IGN) return;
  sigaction(signal, &ours, NULL);
}

static void do_nothing(int signal) { (void)signal; }

/* Unlike SIG_IGN, a handler is not inherited by the programs that a script starts. */
static void survive_file_size_limit(void) {
  struct sigaction now, ours = { .sa_handler = do_nothing, .sa_flags = SA_RESTART };
  if (sigaction(SIGXFSZ, NULL, &now) == 0 && now.sa_handler == SIG_DFL) sigaction(SIGXFSZ, &ours, NULL);
}

void sdm_let_interrupt(void) {
  handle(SIGINT, SIG_DFL, 0);
  handle(SIGPIPE, note_sigpipe, 0); /* command/terminal/output.lua raises it again */
  survive_file_size_limit();
}

void sdm_catch_signals(void) {
  handle(SIGINT, note, SA_RESETHAND);
  handle(SIGTERM, note, SA_RESETHAND);
  handle(SIGHUP, note, SA_RESETHAND);
}

void sdm_excuse_sigpipe(bool is_excused) { is_sigpipe_excused = is_excused; }

int sdm_caught_signal(void) { return caught; }

/* ---- growing files ---- */

typedef struct guard {
  sigset_t signal;
  bool was_blocked;
} guard;

static void block(guard *g) {
  sigset_t before;
  sigemptyset(&g->signal);
  sigaddset(&g->signal, SIGXFSZ);
  pthread_sigmask(SIG_BLOCK, &g->signal, &before);
  g->was_blocked = sigismember(&before, SIGXFSZ) == 1;
}

/* The kernel sends the signal to the calling thread, and sigtimedwait takes such a signal before
** one that is pending for the process. */
static ssize_t unblock(const guard *g, ssize_t result) {
  int error = errno;
  if (result < 0 && error == EFBIG) sigtimedwait(&g->signal, NULL, &(struct timespec){0});
  if (!g->was_blocked) pthread_sigmask(SIG_UNBLOCK, &g->signal, NULL);
  errno = error;
  return result;
}

ssize_t sdm_pwrite(int fd, const void *bytes, size_t size, off_t position) {
  guard g;
  block(&g);
  return unblock(&g, pwrite(fd, bytes, size, position));
}

int sdm_ftruncate(int fd, off_t size) {
  guard g;
  block(&g);
  return (int)unblock(&g, ftruncate(fd, size));
}

int sdm_fallocate(int fd, off_t from, off_t size) {
  guard g;
  block(&g);
  return (int)unblock(&g, fallocate(fd, 0, from, size));
}

/* ---- streams ---- */

int sdm_without_write_signals(int (*operation)(FILE *, void *), FILE *stream, void *context) {
  sigset_t ours, before, pending;
  sigemptyset(&ours);
  sigemptyset(&pending);
  sigaddset(&ours, SIGPIPE);
  sigaddset(&ours, SIGXFSZ);
  pthread_sigmask(SIG_BLOCK, &ours, &before);
  if (sigismember(&before, SIGPIPE) || sigismember(&before, SIGXFSZ)) sigpending(&pending);

  int error = operation(stream, context);

  /* A signal that was already pending is the host's. */
  int raised = error == EPIPE ? SIGPIPE : SIGXFSZ;
  if ((error == EPIPE || error == EFBIG) && !sigismember(&pending, raised)) {
    sigemptyset(&ours);
    sigaddset(&ours, raised);
    sigtimedwait(&ours, NULL, &(struct timespec){0});
  }
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return error;
}

/* ---- SIGBUS ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static size_t users;
static bool installed;
static sdm_fault_handler *_Atomic resolve;
static struct sigaction host;
static atomic_bool host_has_run; /* matters with SA_RESETHAND */

static bool is_function(const struct sigaction *action) {
  return action->sa_handler != SIG_DFL && action->sa_handler != SIG_IGN;
}

static bool is_one_shot(void) {
  return is_function(&host) && (unsigned)host.sa_flags & SA_RESETHAND;
}

/* Requeuing the original information keeps the faulting address in the core dump. */
static void take_default_action(siginfo_t *info) {
  signal(SIGBUS, SIG_DFL);
  if (syscall(SYS_rt_tgsigqueueinfo, getpid(), syscall(SYS_gettid), SIGBUS, info) < 0) {
    raise(SIGBUS);
  }
}

/* If the host blocks SIGBUS, the kernel delivers a kill() to one of the library's threads, which
** cannot block it. They are recognized by their mask, because thread-local storage may allocate. */
static bool forward_to_main_thread(const siginfo_t *info, const ucontext_t *context) {
  if (info->si_code != SI_USER && info->si_code != SI_QUEUE) return false;
  if (!context || sigismember(&context->uc_sigmask, SIGSEGV) != 1) return false;
  int error = errno;
  pid_t pid = getpid();
  bool forwarded = syscall(SYS_gettid) != pid && syscall(SYS_tgkill, pid, pid, SIGBUS) == 0;
  errno = error;
  return forwarded;
}

static void on_sigbus(int number, siginfo_t *info, void *context) {
  bool fault = info->si_code > 0 && info->si_code != BUS_MCEERR_AO;
  if (fault ? atomic_load(&resolve)(info->si_addr) : forward_to_main_thread(info, context)) return;
  if (host.sa_handler == SIG_IGN && !fault) return;
  if (!is_function(&host) || (is_one_shot() && atomic_exchange(&host_has_run, true))) {
    take_default_action(info);
  } else if (host.sa_flags & SA_SIGINFO) {
    host.sa_sigaction(number, info, context);
  } else {
    host.sa_handler(number);
  }
}

/* The host's mask and flags make the kernel prepare the stack and mask that its handler expects. */
static void install(void) {
  if (sigaction(SIGBUS, NULL, &host) < 0) return;
  struct sigaction ours = {.sa_sigaction = on_sigbus, .sa_flags = SA_ONSTACK | SA_RESTART};
  if (is_function(&host)) {
    ours.sa_mask = host.sa_mask;
    ours.sa_flags = host.sa_flags & (SA_ONSTACK | SA_RESTART | SA_NODEFER);
  }
  ours.sa_flags |= SA_SIGINFO;
  atomic_store(&host_has_run, false);
  installed = sigaction(SIGBUS, &ours, NULL) == 0;
}

/* A later handler may chain to ours, which must then keep its place. */
static void uninstall(void) {
  struct sigaction current, restored = host;
  if (sigaction(SIGBUS, NULL, &current) < 0 || current.sa_sigaction != on_sigbus) return;
  if (atomic_load(&host_has_run)) restored.sa_handler = SIG_DFL;
  installed = sigaction(SIGBUS, &restored, NULL) < 0;
}

static void take_lock(void) { pthread_mutex_lock(&lock); }
static void release_lock(void) { pthread_mutex_unlock(&lock); }

static void prepare(void) {
  sdm_library_pin((const void *)(uintptr_t)&on_sigbus);
  pthread_atfork(take_lock, release_lock, release_lock);
}

void sdm_sigbus_acquire(sdm_fault_handler *handler) {
  static pthread_once_t prepared = PTHREAD_ONCE_INIT;
  pthread_once(&prepared, prepare);
  take_lock();
  atomic_store(&resolve, handler);
  users++;
  if (!installed) install();
  release_lock();
}

void sdm_sigbus_release(void) {
  take_lock();
  if (--users == 0 && installed) uninstall();
  release_lock();
}
