#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/thread.h"
#include "test.h"

static void exit_instead(int number) { _exit(number); }

static bool aborts(sdm_lock_rank first, sdm_lock_rank second) {
  sdm_mutex outer = SDM_MUTEX_INIT_RANKED(first), inner = SDM_MUTEX_INIT_RANKED(second);
  int status = 0;
  pid_t child = fork();
  if (child == 0) {
    signal(SIGABRT, exit_instead);
    close(STDERR_FILENO);
    sdm_mutex_lock(&outer);
    sdm_mutex_lock(&inner);
    _exit(0);
  }
  waitpid(child, &status, 0);
  return status != 0;
}

TEST(only_builds_with_assertions_abort_on_a_wrong_lock_order) {
  CHECK(!aborts(SDM_RANK_STORE, SDM_RANK_LOG));
  CHECK_INT(aborts(SDM_RANK_LOG, SDM_RANK_STORE), SDM_ASSERTING);
  CHECK_INT(aborts(SDM_RANK_LOG, SDM_RANK_LOG), SDM_ASSERTING);
}
