#include "kills/profile.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kills/herd.h"
#include "kills/workers.h"

/* These ids need no accounts. Each user has a primary group of its own, so a file gets the store's
 * group only if the library or a set-group-ID directory assigns it. */
enum { STORE_GID = 61000 };
static const uid_t uids[USERS] = {[USER_OWNER] = 61001, [USER_MEMBER] = 61002};

static profile_options allowed;
static int driver_namespace;
static int lifeline_writer; /* Only the driver keeps this end of the pipe open. */

static struct { unsigned long long namespaced[2], musl[2], user[USERS]; } kills;

static bool become(profile_user user) {
  if (user == USER_DRIVER) return true;
  return setgroups(1, &(gid_t){STORE_GID}) == 0 && setgid(uids[user]) == 0 &&
         setuid(uids[user]) == 0;
}

static bool share_directory(const char *path, mode_t mode) {
  return chown(path, uids[USER_OWNER], STORE_GID) == 0 && chmod(path, mode) == 0;
}

static bool try_namespaces(void) {
  return unshare(CLONE_NEWPID) == 0 && setns(driver_namespace, CLONE_NEWPID) == 0;
}

static bool try_users(void) {
  return share_directory(the_herd->folder, 0770) && become(USER_MEMBER) &&
         access(the_herd->folder, W_OK) == 0;
}

/* The attempt runs in a child because it cannot be undone. */
static bool probe(bool (*attempt)(void), const char *what) {
  int status;
  fflush(stdout);
  pid_t pid = fork();
  if (pid < 0) give_up("fork: %s", strerror(errno));
  if (pid == 0) _exit(attempt() ? 0 : errno);
  while (waitpid(pid, &status, 0) < 0) {
    if (errno != EINTR) give_up("waitpid: %s", strerror(errno));
  }
  if (status != 0) printf("notice: %s are not tested: %s\n", what, strerror(WEXITSTATUS(status)));
  return status == 0;
}

void profiles_begin(const profile_options *options) {
  int lifeline[2];
  if (pipe(lifeline) != 0) give_up("pipe: %s", strerror(errno));
  the_herd->lifeline = lifeline[0];
  lifeline_writer = lifeline[1];
  driver_namespace = open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);
  allowed = *options;
  if (!allowed.one_namespace) allowed.one_namespace = !probe(try_namespaces, "PID namespaces");
  if (!allowed.one_user) allowed.one_user = !probe(try_users, "other users");
  if (!allowed.musl_program) printf("notice: musl workers are not tested: no --musl program\n");
}

void profiles_create_directory(const char *path) {
  mode_t mode = choose(2) ? 0770 : 02770;
  if (allowed.one_user) return; /* The first worker creates it. */
  if (mkdir(path, 0700) != 0 || !share_directory(path, mode))
    give_up("cannot create %s: %s", path, strerror(errno));
}

profile profile_draw(void) {
  static const mode_t umasks[] = {0, 002, 022, 027, 077};
  profile p;
  p.namespaced = choose(3) > 0 && !allowed.one_namespace;
  p.musl = choose(2) && allowed.musl_program;
  p.user = (profile_user)choose(allowed.one_user ? 1 : USERS);
  p.umask = umasks[choose(sizeof umasks / sizeof *umasks)];
  return p;
}

pid_t profile_fork(const profile *p) {
  if (p->namespaced && unshare(CLONE_NEWPID) != 0) return -1;
  pid_t pid = fork();
  if (pid == 0) close(lifeline_writer);
  if (pid > 0 && p->namespaced && setns(driver_namespace, CLONE_NEWPID) != 0) return -1;
  return pid;
}

bool driver_is_alive(void) { return poll(&(struct pollfd){.fd = the_herd->lifeline}, 1, 0) <= 0; }

static _Noreturn void enter_profile(void) {
  if (me->profile.namespaced != (getpid() == 1)) wrong("unexpected PID %d", (int)getpid());
  if (!become(me->profile.user)) wrong("cannot change the user: %s", strerror(errno));
  umask(me->profile.umask);
  prctl(PR_SET_PDEATHSIG, SIGKILL); /* A change of user resets this, so it comes last. */
  if (!driver_is_alive()) _exit(1);
  work();
}

/* The exec precedes the change of user, who may have no access to the build directory. */
_Noreturn void profile_run_worker(void) {
  char descriptor[16], number[16];
  if (!me->profile.musl) enter_profile();
  snprintf(descriptor, sizeof descriptor, "%d", the_herd->herd_fd);
  snprintf(number, sizeof number, "%d", (int)(me - the_herd->slots));
  execl(allowed.musl_program, allowed.musl_program, "--worker", descriptor, number, (char *)NULL);
  wrong("cannot run %s: %s", allowed.musl_program, strerror(errno));
}

void profile_resume_worker(int argc, char **argv) {
  if (argc != 4 || strcmp(argv[1], "--worker") != 0) return;
  the_herd = map_shared(atoi(argv[2]), sizeof *the_herd);
  the_ledger = map_shared(the_herd->ledger_fd, sizeof *the_ledger);
  me = &the_herd->slots[atoi(argv[3])];
  enter_profile();
}

static const char *user_name(profile_user user) {
  if (user == USER_DRIVER) return geteuid() == 0 ? "root" : "the caller";
  return user == USER_OWNER ? "the owner" : "a group member";
}

void profile_print(const profile *p) {
  printf(" (%s, umask %03o%s%s)", user_name(p->user), (unsigned)p->umask,
         p->namespaced ? ", PID 1" : "", p->musl ? ", musl" : "");
}

void profile_count_kill(const profile *p) {
  kills.namespaced[p->namespaced]++;
  kills.musl[p->musl]++;
  kills.user[p->user]++;
}

void profiles_print_kills(void) {
  printf("  kills by PID namespace: %llu as PID 1 of their own, %llu in the driver's\n",
         kills.namespaced[true], kills.namespaced[false]);
  printf("  kills by C library: %llu with musl, %llu with the system's\n", kills.musl[true],
         kills.musl[false]);
  printf("  kills by user:");
  for (profile_user user = 0; user < USERS; user++)
    printf(" %llu as %s%s", kills.user[user], user_name(user), user + 1 < USERS ? "," : "\n");
}
