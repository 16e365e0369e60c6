/* Kills the writer of a shared table after each instruction that changes the table's files, on a
** real disk. It builds the file, applies records, expires keys, splits a tree's leaf and rewrites
** the file. A reader checks the table after every such instruction, while the writer is stopped. */
#include <fcntl.h>
#include <signal.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/xxh.h"
#include "command.h"
#include "sim/table_fixture.h"
#include "table/span.h"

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

typedef enum work { UPDATE, REWRITE, PUT, BUILD } work;

static _Noreturn void write_traced(const char *root, work kind) {
  fixture f = fixture_open(sdm_fs_posix(), root, NOW);
  REQUIRE(sdm_table_attach(f.table) == (kind == BUILD ? SDM_NOT_FOUND : 0));
  sdm_record r = {
      .key = "\7", .key_size = 1, .value = &(uint32_t){2}, .value_size = 4, .timestamp = NOW};
  REQUIRE(sdm_log_latest(fixture_log(&f, 1), &r.offset) == 0);
  r.offset--;
  if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0) _exit(77);
  raise(SIGSTOP);
  if (kind == PUT) _exit(sdm_table_committed(f.table, f.topic, &r, &(int32_t){1}, 1, NOW));
  _exit(kind == REWRITE ? sdm_table_step(f.table, true, force_rewrite, NULL) : fixture_update(&f));
}

/* A single record needs no span. The tree must not show its key before `get` does. */
static void check_put(fixture *f) {
  uint32_t walked[KEYS];
  REQUIRE(fixture_walk(f, false, walked) == 0 && walked[7] == fixture_get(f, 7));
  for (uint8_t key = 0; key < 8;
       key++) { /* A search may compare with the key that is being added. */
    sdm_table_seek seek = {.start = {&key, 1}, .flags = SDM_SEEK_INCLUSIVE, .wanted = 1};
    sdm_table_entry e;
    REQUIRE(sdm_table_cursor_next(f->table->view, &(sdm_table_cursor){0}, &seek, &e) >= 0);
  }
}

static void check_reads(fixture *f, const uint32_t before[KEYS], const uint32_t after[KEYS]) {
  uint32_t walked[KEYS];
  sdm_table_state state;
  sdm_table_partition p;
  uint64_t keys = 0;
  REQUIRE(sdm_table_published_partition(sdm_table_view(f->table), 0, &p) == 0);
  const uint32_t *shown = p.start > 0 ? after : before; /* Every read agrees on the moment. */
  for (int key = 0; key < KEYS; key++) {
    REQUIRE(fixture_get(f, key) == shown[key]);
    keys += shown[key] != 0;
  }
  REQUIRE(sdm_table_published_state(f->table->view, &state) == 0 && state.keys == keys);
  if (!fixture_is_ordered) return;
  REQUIRE(fixture_walk(f, false, walked) == 0 && memcmp(walked, shown, sizeof walked) == 0);
}

static void check_build(fixture *f, const uint32_t after[KEYS]) {
  int rc = sdm_table_attach(f->table);
  REQUIRE(rc == 0 || rc == SDM_NOT_FOUND);
  if (f->table->view) check_reads(f, after, after);
}

static bool is_filling(fixture *f) {
  sdm_table_state state = {0};
  if (f->table->file) REQUIRE(sdm_table_read_state(f->table->file, &state) == 0);
  return state.is_filling;
}

static bool is_committed(fixture *f) {
  sdm_table_state state;
  REQUIRE(sdm_table_read_state(f->table->view, &state) == 0);
  return state.keys > f->table->view->state.keys;
}

/* Returns false if the writer finished with fewer changes. */
static bool kill_after(const char *root, work kind, uint64_t changes) {
  uint32_t before[KEYS], after[KEYS];
  int status = 0;
  fixture f = fixture_open(sdm_fs_posix(), root, NOW);
  for (uint8_t key = 0; key < 6; key += 2) fixture_write(&f, key, 1, false);
  bool splits = fixture_is_ordered && (kind == UPDATE || kind == PUT);
  for (int i = 3; splits && i < SDM_NODE_WORDS / 2; i++)
    fixture_write(&f, (uint8_t)(10 + i), 1, false);
  if (kind != BUILD) fixture_check(&f);
  fixture_replay(&f, before);
  if (kind != PUT) {
    REQUIRE(sdm_log_delete_records(fixture_log(&f, 0), 1, NOW, &(int64_t){0}) == 0);
    for (uint8_t key = 2; key < 8; key += 2) fixture_write(&f, key, key - 2u, false);
  }
  fixture_write(&f, 7, 2, false);
  fixture_replay(&f, after);

  pid_t pid = fork();
  if (pid == 0) write_traced(root, kind);
  uint64_t hash = hash_files(f.table);
  while (waitpid(pid, &status, 0) == pid && WIFSTOPPED(status)) {
    uint64_t old = hash;
    bool changed = (hash = hash_files(f.table)) != old;
    if (changed && kind == PUT) check_put(&f);
    if (changed && kind == BUILD) check_build(&f, after);
    if (changed && (kind == UPDATE || kind == REWRITE)) check_reads(&f, before, after);
    if (kind == PUT && is_committed(&f)) changes = 1; /* Its slot is not stored yet. */
    bool due = changed && (kind != BUILD || is_filling(&f)) && --changes == 0;
    REQUIRE((due ? kill(pid, SIGKILL) : ptrace(PTRACE_SINGLESTEP, pid, NULL, NULL)) == 0);
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
    puts("needs permission to trace a process");
    remove_tree(root);
    exit(77);
  }
  REQUIRE(status == (changes == 0 ? SIGKILL : 0));
  fixture_check(&f);
  bool was_rebuilt = f.table->note.code != 0;
  REQUIRE(was_rebuilt == (kind == BUILD && changes == 0)); /* All else is recovered. */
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
  fixture_is_ordered = true;
  REQUIRE(kill_after(root, PUT, UINT64_MAX));
  for (int mode = 0; mode < 4; mode++) {
    fixture_is_ordered = mode >= 2;
    uint64_t stride = fixture_is_ordered ? every * 20 - 17 : every * 2 - 1; /* Longer runs. */
    for (uint64_t changes = 1; kill_after(root, (work)(mode % 2), changes); changes += stride)
      kills++;
  }
  REQUIRE(kill_after(root, BUILD, 1));
  for (uint64_t changes = 8; kill_after(root, BUILD, changes); changes += every * 7) kills++;
  printf("table_steps: %llu passed, 0 failed\n", (unsigned long long)kills);
  return 0;
}
