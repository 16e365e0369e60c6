/* Runs Sediment and four other embedded stores in turns on workload W1, checks what each has
** stored, and prints the medians as the table of docs/performance.md. */
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "peer.h"

#define DIR "build/bench/data/peer"

enum { ROUNDS = 5, PEERS = 9, GETS = 10000 };
enum { SINGLE, BATCHED, SINGLE_SYNCED, BATCHED_SYNCED, SCAN, GET, ROWS };

/* Each other store runs with two settings, and a cell of the table has the better median. */
static const peer *const peers[PEERS] = {&SEDIMENT,      &LMDB,          &LMDB_WRITEMAP,
                                         &LEVELDB,       &LEVELDB_LARGE, &ROCKSDB,
                                         &ROCKSDB_LARGE, &SQLITE,        &SQLITE_LARGE};

static const struct {
  const char *name;
  uint32_t records, per_call;
  bool durable;
} rows[ROWS] = {
    {"Single appends", 200000, 1, false},
    {"Batches of 1,000", 1000000, BATCH, false},
    {"Single appends, synced", 1000, 1, true},
    {"Batches of 1,000, synced", 200000, BATCH, true},
    {.name = "Sequential reads"},
    {.name = "Reads of one random offset"},
};

static workload w;
static double rates[ROWS][PEERS][ROUNDS];

static uint64_t expected(uint32_t i) { return last_byte(workload_value(&w, i), w.value_bytes); }

static double scan_rate(const peer *p, uint32_t records) {
  double began = bench_now();
  uint64_t sum = p->scan();
  double rate = records / (bench_now() - began);
  for (uint32_t i = 0; i < records; i++) sum -= expected(i);
  if (sum != 0) bench_fail("a scan returned wrong records");
  return rate;
}

static double get_rate(const peer *p, uint32_t records) {
  double began = bench_now();
  for (uint32_t i = 0; i < GETS; i++) {
    uint32_t offset = i * 2654435761u % records;
    if (p->get(offset) != expected(offset)) bench_fail("a read returned a wrong record");
  }
  return GETS / (bench_now() - began);
}

static void measure(int row, int index, int round) {
  const peer *p = peers[index];
  uint32_t records = rows[row].records, per_call = rows[row].per_call;
  bench_remove(DIR);
  if (mkdir(DIR, 0755) < 0) bench_die(DIR);
  sync();
  p->open(DIR, rows[row].durable);
  double began = bench_now();
  for (uint32_t i = 0; i < records; i += per_call) p->append(&w, i, per_call);
  rates[row][index][round] = records / (bench_now() - began);
  double scanned = scan_rate(p, records);
  if (row == BATCHED) {
    rates[SCAN][index][round] = scanned;
    rates[GET][index][round] = get_rate(p, records);
  }
  p->close();
}

static void print_rate(double thousands) {
  int whole = (int)(thousands + 0.5);
  if (whole >= 1000)
    printf(" %d,%03d |", whole / 1000, whole % 1000);
  else
    printf(" %.*f |", whole < 100, thousands);
}

int main(void) {
  if (workload_make(&w, "W1") < 0) bench_die("W1");
  printf("| Thousand records/s |");
  for (int i = 0; i < PEERS; i += 2) printf(" %s |", peers[i]->name);
  printf("\n|---|---|---|---|---|---|\n");
  for (int row = 0; row < ROWS; row++) {
    for (int n = 0; row < SCAN && n < ROUNDS * PEERS; n++) measure(row, n % PEERS, n / PEERS);
    printf("| %s |", rows[row].name);
    for (int i = 0; i < PEERS; i += 2) {
      double a = bench_median(rates[row][i], ROUNDS);
      double b = i > 0 ? bench_median(rates[row][i - 1], ROUNDS) : 0;
      print_rate((a > b ? a : b) / 1000);
    }
    printf("\n");
  }
  bench_remove(DIR);
  workload_free(&w);
  return 0;
}
