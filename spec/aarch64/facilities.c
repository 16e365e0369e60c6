/* Prints the facilities that some tests need and that the kernel, or its emulator, lacks. */
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static long try_ptrace(void) { return ptrace(PTRACE_TRACEME, 0, NULL, NULL); }
static long try_seccomp(void) { return prctl(PR_SET_SECCOMP, SECCOMP_MODE_STRICT); }

/* Strict seccomp allows exit, but not the exit_group that _exit calls. */
static bool works(long (*attempt)(void)) {
  int status = -1;
  pid_t child = fork();
  if (child == 0) syscall(SYS_exit, attempt() != 0);
  return waitpid(child, &status, 0) == child && status == 0;
}

int main(void) {
  if (!works(try_ptrace)) puts("ptrace");
  if (!works(try_seccomp)) puts("seccomp");
  return 0;
}
