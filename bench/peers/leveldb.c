#include <leveldb/c.h>

#define DB(name) leveldb_##name
#include "lsm.h"

const peer LEVELDB = {"LevelDB", open_store, append, scan, get, close_store};
