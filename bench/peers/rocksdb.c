#include <rocksdb/c.h>

static rocksdb_options_t *new_options(void) {
  rocksdb_options_t *options = rocksdb_options_create();
  rocksdb_options_set_allow_mmap_reads(options, 1);
  rocksdb_options_set_allow_concurrent_memtable_write(options, 0);
  return options;
}

#define DB(name) rocksdb_##name
#include "lsm.h"

const peer ROCKSDB = {"RocksDB", open_store, append, scan, get, close_store};
const peer ROCKSDB_LARGE = {"RocksDB", open_large, append, scan, get, close_store};
