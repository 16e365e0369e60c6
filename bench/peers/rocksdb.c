#include <rocksdb/c.h>

#define DB(name) rocksdb_##name
#include "lsm.h"

const peer ROCKSDB = {"RocksDB", open_store, append, scan, get, close_store};
