/* The usual calls of a transaction, for LuaJIT's FFI. Each may return SDML_TRANSACTION_DECLINED,
** and the caller then repeats it through the ordinary function, which also reports any failure. */
#ifndef SDM_LUA_TRANSACTION_TRANSACTION_H
#define SDM_LUA_TRANSACTION_TRANSACTION_H

#include "lua/table/map.h"

typedef struct sdml_transaction sdml_transaction;

enum { SDML_TRANSACTION_DECLINED = 1000, SDML_TRANSACTION_FLUSH_DUE = 100 };

/* These three return 0: it is a topic of the store; the transaction has not written the key; the
** record is buffered. */
int sdml_ffi_transaction_owns(const sdml_transaction *b, const sdml_topic *t);
int sdml_ffi_transaction_read(const sdml_transaction *b, const sdml_topic *t, const char *key,
                              int size, int except);
int sdml_ffi_transaction_add(const sdml_transaction *b, const sdml_topic *t, const char *key,
                             int key_size, const char *value, int value_size, int partition);

/* Updates the table and notes its positions. Returns its partition count. */
int sdml_ffi_transaction_add_integer(const struct sdml_transaction *b, const sdml_topic *t,
                                     const char *key, int key_size, int value, int partition);
int sdml_ffi_transaction_start(const sdml_transaction *b, sdml_map *m);

/* Returns a sdm_commit_status, SDML_TRANSACTION_FLUSH_DUE after a commit, or an error. */
int sdml_ffi_transaction_commit(const sdml_transaction *b);

/* Returns a sdm_table_status or an error. */
int sdml_ffi_transaction_apply(const sdml_transaction *b, sdml_map *m);

void sdml_ffi_transaction_clear(const sdml_transaction *b);

#endif
