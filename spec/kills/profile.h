/* The circumstances that a worker runs in: PID namespace, user, umask and C library. */
#ifndef SPEC_KILLS_PROFILE_H
#define SPEC_KILLS_PROFILE_H

#include <stdbool.h>
#include <sys/types.h>

typedef enum profile_user { USER_DRIVER, USER_OWNER, USER_MEMBER, USERS } profile_user;

typedef struct profile {
  bool namespaced; /* It is PID 1 of its own namespace. */
  bool musl;
  profile_user user;
  mode_t umask;
} profile;

typedef struct profile_options {
  bool one_namespace, one_user;
  const char *musl_program; /* This program built against musl, or NULL. */
} profile_options;

/* Finds out what can be drawn on this machine, and prints a notice for the rest. */
void profiles_begin(const profile_options *options);

/* Creates a directory that all drawn users can write to. */
void profiles_create_directory(const char *path);

profile profile_draw(void);
pid_t profile_fork(const profile *p);

/* Runs the worker of slot `me` in the child of profile_fork. */
_Noreturn void profile_run_worker(void);

/* Continues profile_run_worker after an exec. Returns if the arguments are not a worker's. */
void profile_resume_worker(int argc, char **argv);

bool driver_is_alive(void);

void profile_print(const profile *p);
void profile_count_kill(const profile *p);
void profiles_print_kills(void);

#endif
