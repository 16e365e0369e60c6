#include <leveldb/c.h>

#define DB(name) leveldb_##name
#define new_options leveldb_options_create
#include "lsm.h"

const peer LEVELDB = {"LevelDB", open_store, append, scan, get, close_store};
const peer LEVELDB_LARGE = {"LevelDB", open_large, append, scan, get, close_store};
