/* A preloaded library that replaces the clocks and the random bytes, so that counts repeat.
**
** Callgrind slows a program about fifty times. With the real clock, work that is done once a
** millisecond would count fifty times, and more on a busy machine. Here the time advances only when
** the main thread reads it. It starts decades after boot, so a thread's timed wait never expires.
*/
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/random.h>
#include <time.h>

#define EXPORTED __attribute__((visibility("default")))

enum { START_S = 2000000000, STEP_NS = 500, NS_PER_S = 1000000000 };

static _Atomic int64_t elapsed_ns;
static _Atomic uint64_t random_bytes;
static __thread bool is_main_thread __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void mark_main_thread(void) { is_main_thread = true; }

/* The C library's names for these parameters are reserved. */
/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name) */
EXPORTED int clock_gettime(clockid_t clock, struct timespec *now) {
  (void)clock;
  if (is_main_thread) elapsed_ns += STEP_NS;
  int64_t ns = elapsed_ns;
  now->tv_sec = START_S + ns / NS_PER_S;
  now->tv_nsec = ns % NS_PER_S;
  return 0;
}

/* Lua 5.4 seeds its string hash with this. */
EXPORTED time_t time(time_t *result) {
  time_t now = START_S + elapsed_ns / NS_PER_S;
  if (result) *result = now;
  return now;
}

/* The mixing function of SplitMix64. */
static uint64_t mix(uint64_t n) {
  n *= 0x9E3779B97F4A7C15u;
  n = (n ^ (n >> 30)) * 0xBF58476D1CE4E5B9u;
  n = (n ^ (n >> 27)) * 0x94D049BB133111EBu;
  return n ^ (n >> 31);
}

/* A shared table seeds its hash with this. */
EXPORTED ssize_t getrandom(void *buffer, size_t size, unsigned flags) {
  (void)flags;
  uint8_t *bytes = buffer;
  for (size_t i = 0; i < size; i++) bytes[i] = (uint8_t)mix(++random_bytes);
  return (ssize_t)size;
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
