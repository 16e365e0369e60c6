/* The usual calls of a transaction, for LuaJIT's FFI. Each may return SDML_TRANSACTION_DECLINED,
** and the caller then repeats it through the ordinary function, which also reports any failure. */
#ifndef SDM_LUA_TRANSACTION_TRANSACTION_H
#define SDM_LUA_TRANSACTION_TRANSACTION_H

#include "lua/table/map.h"

extern const char SDML_TRANSACTION[];

typedef struct sdml_transaction {
  sdml_object object;
  struct sdm_transaction *tx;
  sdml_store *store; /* kept alive by the companion */
  bool is_guarding;  /* it is one of the store's `guards` */
} sdml_transaction;

enum { SDML_TRANSACTION_DECLINED = 1000, SDML_TRANSACTION_FLUSH_DUE = 100 };

/* These return 0: it is a topic of the store; the transaction has not written the key; the
** record is buffered. */
int sdml_ffi_transaction_owns(const sdml_transaction *b, const sdml_topic *t);
int sdml_ffi_transaction_read(const sdml_transaction *b, const sdml_topic *t, const char *key,
                              int size, int except);
int sdml_ffi_transaction_add(const sdml_transaction *b, const sdml_topic *t, const char *key,
                             int key_size, const char *value, int value_size, int partition);
int sdml_ffi_transaction_add_integer(const struct sdml_transaction *b, const sdml_topic *t,
                                     const char *key, int key_size, int value, int partition);

/* Returns a sdm_commit_status, SDML_TRANSACTION_FLUSH_DUE after a commit, or an error. */
int sdml_ffi_transaction_commit(const sdml_transaction *b);

/* Returns a sdm_table_status or an error. */
int sdml_ffi_transaction_apply(const sdml_transaction *b, sdml_map *m);

/* Until the buffer is cleared or collected, the store's short paths decline every write. */
void sdml_ffi_transaction_guard(sdml_transaction *b);
void sdml_ffi_transaction_clear(sdml_transaction *b);

/* ---- direct.c, where each function has its own result for declining ---- */

/* Updates the table and notes its positions. Returns its partition count, or 0. */
int sdml_ffi_transaction_start(const sdml_transaction *b, sdml_map *m, bool is_kv);

/* Returns the value's size, -1 if there is none, or -2. */
int sdml_ffi_transaction_get(const sdml_transaction *b, sdml_map *m, const char *key, int key_size,
                             char *value, int capacity);

/* These two return 1 if the record is buffered, or 0. A NULL value deletes. */
int sdml_ffi_transaction_put(const sdml_transaction *b, sdml_map *m, bool is_kv, const char *key,
                             size_t key_size, const char *value, size_t value_size);
int sdml_ffi_transaction_put_number(const sdml_transaction *b, sdml_map *m, bool is_kv,
                                    const char *key, size_t key_size, double value);

/* Returns the sum, or SDML_FFI_DECLINED. `init` is NaN if the key must exist. */
double sdml_ffi_transaction_incr(const sdml_transaction *b, sdml_map *m, bool is_kv,
                                 const char *key, size_t key_size, double step, double init);

#endif
