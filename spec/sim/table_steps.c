/* Kills the writer of a shared table after each instruction that changes the table's files, on a
** real disk. It applies records, expires keys, splits a tree's leaf and rewrites the file. A reader
** checks the table after every such instruction, while the writer is stopped. */
#include <fcntl.h>
#include <signal.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/xxh.h"
#include "command.h"
#include "sim/table_fixture.h"

#define NOW 1700000000000

static uint64_t hash_files(const sdm_table *t) {
  uint64_t hash = 0;
  for (int i = 0; i < 2; i++) {
    char bytes[16384];
    int fd = open(i ? t->next_path : t->path, O_RDONLY);
    if (fd < 0) continue;
    ssize_t size = read(fd, bytes, sizeof bytes);
    REQUIRE(size >= 0 && close(fd) == 0);
    hash = sdm_hash64_on(hash, bytes, (size_t)size);
  }
  return hash;
}

static int force_rewrite(sdm_table *t, void *unused) {
  (void)unused;
  return sdm_table_force_rewrite(t);
}

static _Noreturn void write_traced(const char *root, bool rewrite) {
  fixture f = fixture_open(sdm_fs_posix(), root, NOW);
  REQUIRE(sdm_table_attach(f.table) == 0);
  if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0) _exit(77);
  raise(SIGSTOP);
  _exit(rewrite ? sdm_table_step(f.table, true, force_rewrite, NULL) : fixture_update(&f));
}

static void check_reads(fixture *f, const uint32_t before[KEYS], const uint32_t after[KEYS]) {
  uint32_t walked[KEYS];
  for (int key = 0; key < 8; key++) {
    REQUIRE(fixture_get(f, key) == before[key] || fixture_get(f, key) == after[key]);
  }
  if (!fixture_is_ordered) return;
  REQUIRE(fixture_walk(f, false, walked) == 0);
  for (int key = 0; key < KEYS; key++) {
    REQUIRE(walked[key] == before[key] || walked[key] == after[key]);
    REQUIRE(walked[key] == 0 || walked[key] == fixture_get(f, key));
  }
  for (uint8_t key = 0; key < 8;
       key++) { /* A search may compare with the key that is being added. */
    sdm_table_seek seek = {.start = {&key, 1}, .flags = SDM_SEEK_INCLUSIVE, .wanted = 1};
    sdm_table_entry e;
    REQUIRE(sdm_table_cursor_next(f->table->view, &(sdm_table_cursor){0}, &seek, &e) >= 0);
  }
}

/* Returns false if the writer finished with fewer changes. */
static bool kill_after(const char *root, bool rewrite, uint64_t changes) {
  uint32_t before[KEYS], after[KEYS];
  int status = 0;
  fixture f = fixture_open(sdm_fs_posix(), root, NOW);
  for (uint8_t key = 0; key < 6; key += 2) fixture_write(&f, key, 1, false);
  bool splits = fixture_is_ordered && !rewrite;
  for (int i = 3; splits && i < SDM_NODE_WORDS / 2; i++)
    fixture_write(&f, (uint8_t)(10 + i), 1, false);
  fixture_check(&f);
  fixture_replay(&f, before);
  REQUIRE(sdm_log_delete_records(fixture_log(&f, 0), 1, NOW, &(int64_t){0}) == 0);
  for (uint8_t key = 2; key < 8; key += 2) fixture_write(&f, key, key - 2u, false);
  if (splits) fixture_write(&f, 7, 1, false);
  fixture_replay(&f, after);

  pid_t pid = fork();
  if (pid == 0) write_traced(root, rewrite);
  uint64_t hash = hash_files(f.table);
  while (waitpid(pid, &status, 0) == pid && WIFSTOPPED(status)) {
    uint64_t old = hash;
    bool changed = (hash = hash_files(f.table)) != old;
    if (changed) check_reads(&f, before, after);
    bool due = changed && --changes == 0;
    REQUIRE((due ? kill(pid, SIGKILL) : ptrace(PTRACE_SINGLESTEP, pid, NULL, NULL)) == 0);
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
    puts("needs permission to trace a process");
    remove_tree(root);
    exit(77);
  }
  REQUIRE(status == (changes == 0 ? SIGKILL : 0));
  fixture_check(&f);
  REQUIRE(f.table->note.code == 0); /* It was recovered, not rebuilt. */
  fixture_drop(&f);
  REQUIRE(remove_tree(root) == 0);
  return changes == 0;
}

int main(int argc, char **argv) {
  uint64_t every = 1, kills = 0;
  char root[4096];
  const char *directory = getenv("TMPDIR");
  command_line(argc, argv, (command_option[]){{"--every", .number = &every}, {0}},
               "table_steps [--every N]   kill a shared table's writer after each of its stores\n");
  snprintf(root, sizeof root, "%s/table-steps-XXXXXX", directory ? directory : "/tmp");
  REQUIRE(mkdtemp(root));
  for (int mode = 0; mode < 4; mode++) {
    fixture_is_ordered = mode >= 2;
    uint64_t stride = fixture_is_ordered ? every * 8 - 5 : every; /* Those runs are longer. */
    for (uint64_t changes = 1; kill_after(root, mode % 2, changes); changes += stride) kills++;
  }
  printf("table_steps: %llu passed, 0 failed\n", (unsigned long long)kills);
  return 0;
}
