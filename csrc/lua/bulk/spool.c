/* All lists share one temporary file, which is created when the first of them has filled a chunk.
** A chunk is a header, followed by entries. An entry is five varlongs (the sizes of its key and
** value, and three numbers), followed by that key and value. */
#include "lua/bulk/spool.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/xxh.h"
#include "os/temporary/files.h"

static const char SPOOL[] = "sediment.spool";

enum { KEY_SIZE, VALUE_SIZE, FIRST_NUMBER, INTEGERS = FIRST_NUMBER + SDML_SPOOL_NUMBERS };
enum { NONE = -1, BUCKETS_MAX = 1024, BUCKET_CHUNK_BYTES = 4096, SINGLE_CHUNK_BYTES = 65536 };

typedef struct chunk_header {
  int64_t next; /* the position of the list's next chunk, or NONE; written along with that */
  int64_t size; /* of the entries */
} chunk_header;

typedef struct bucket {
  sdm_buf tail;        /* the chunk that is being filled, with room for its header; or empty */
  int64_t first, last; /* the positions of its chunks in the file, or NONE */
} bucket;

typedef struct sdml_spool {
  sdml_object object;
  int file; /* or NONE */
  int64_t file_size;
  size_t chunk_bytes;

  /* The iteration: the chunk's unread entries begin at `at`. */
  const bucket *unread_tail;
  int64_t next_chunk;
  sdm_buf chunk;
  size_t at;

  size_t count; /* 0 once it is closed */
  bucket buckets[];
} spool;

spool *sdml_spool_check(lua_State *L, int index) {
  spool *s = luaL_checkudata(L, index, SPOOL);
  luaL_argcheck(L, s->count > 0, index, "the spool is closed");
  return s;
}

size_t sdml_spool_buckets(const spool *s) { return s->count; }

static void raise_failure(lua_State *L, int code) {
  if (code == SDM_NO_MEMORY) sdml_no_memory(L);
  sdml_push_message(L);
  lua_pushcfunction(L, sdml_error);
  lua_insert(L, -2);
  lua_pushliteral(L, "temporary_file");
  lua_call(L, 2, 1);
  lua_error(L);
}

/* core.spool(buckets) */
static int spool_new(lua_State *L) {
  lua_Integer count = luaL_checkinteger(L, 1);
  luaL_argcheck(L, count >= 1 && count <= BUCKETS_MAX, 1, "out of range");
  spool *s = sdml_new(L, sizeof *s + (size_t)count * sizeof(bucket), SPOOL, 0);
  s->file = NONE;
  s->next_chunk = NONE;
  s->chunk_bytes = count == 1 ? SINGLE_CHUNK_BYTES : BUCKET_CHUNK_BYTES;
  s->count = (size_t)count;
  for (size_t i = 0; i < s->count; i++) s->buckets[i] = (bucket){.first = NONE, .last = NONE};
  return 1;
}

static int spool_close(lua_State *L) {
  spool *s = luaL_checkudata(L, 1, SPOOL);
  for (size_t i = 0; i < s->count; i++) sdm_buf_free(&s->buckets[i].tail);
  sdm_buf_free(&s->chunk);
  if (s->file != NONE) sdm_anonymous_file_close(s->file);
  s->file = NONE;
  s->count = 0;
  return 0;
}

/* ---- adding ---- */

static int write_chunk(spool *s, bucket *b) {
  int64_t position = s->file_size;
  chunk_header header = {NONE, (int64_t)(b->tail.size - sizeof header)};
  memcpy(b->tail.data, &header, sizeof header);
  int rc = s->file == NONE ? sdm_anonymous_file_create(&s->file) : 0;
  if (rc == 0) rc = sdm_anonymous_file_write(s->file, b->tail.data, b->tail.size, position);
  if (rc == 0 && b->last != NONE) {
    rc = sdm_anonymous_file_write(s->file, &position, sizeof position, b->last);
  }
  if (rc < 0) return rc;
  if (b->first == NONE) b->first = position;
  b->last = position;
  s->file_size += (int64_t)b->tail.size;
  /* Each bucket would otherwise keep the memory of its largest entry. */
  if (b->tail.size > 2 * s->chunk_bytes) sdm_buf_free(&b->tail);
  sdm_buf_clear(&b->tail);
  return 0;
}

static int add(spool *s, const sdml_spool_entry *e) {
  bucket *b = &s->buckets[s->count == 1 ? 0 : sdm_hash64(e->key, e->key_size) % s->count];
  size_t framing = sizeof(chunk_header) + (size_t)INTEGERS * SDM_VARLONG_MAX;
  int rc = sdm_buf_reserve(&b->tail, framing + e->key_size + e->value_size);
  if (rc < 0) return rc;
  uint8_t *p = b->tail.data + (b->tail.size > 0 ? b->tail.size : sizeof(chunk_header));
  p = sdm_put_varlong(p, (int64_t)e->key_size);
  p = sdm_put_varlong(p, e->value ? (int64_t)e->value_size : NONE);
  for (int i = 0; i < SDML_SPOOL_NUMBERS; i++) p = sdm_put_varlong(p, e->numbers[i]);
  p = mempcpy(p, e->key, e->key_size);
  if (e->value) p = mempcpy(p, e->value, e->value_size);
  b->tail.size = (size_t)(p - b->tail.data);
  return b->tail.size >= s->chunk_bytes ? write_chunk(s, b) : 0;
}

void sdml_spool_add(lua_State *L, spool *s, const sdml_spool_entry *e) {
  int rc = add(s, e);
  if (rc < 0) raise_failure(L, rc);
}

/* spool:add(key, value, three numbers) */
static int spool_add(lua_State *L) {
  enum { KEY = 2, VALUE, NUMBERS };
  spool *s = sdml_spool_check(L, 1);
  sdml_spool_entry e = {};
  e.key = luaL_checklstring(L, KEY, &e.key_size);
  e.value = luaL_optlstring(L, VALUE, NULL, &e.value_size);
  for (int i = 0; i < SDML_SPOOL_NUMBERS; i++) e.numbers[i] = luaL_optinteger(L, NUMBERS + i, 0);
  sdml_spool_add(L, s, &e);
  return 0;
}

/* ---- reading ---- */

static int read_chunk(spool *s) {
  chunk_header header;
  int64_t entries_at = s->next_chunk + (int64_t)sizeof header;
  int rc = sdm_anonymous_file_read(s->file, &header, sizeof header, s->next_chunk);
  if (rc == 0) rc = sdm_buf_reserve(&s->chunk, (size_t)header.size);
  if (rc == 0)
    rc = sdm_anonymous_file_read(s->file, s->chunk.data, (size_t)header.size, entries_at);
  if (rc < 0) return rc;
  s->chunk.size = (size_t)header.size;
  s->next_chunk = header.next;
  return 0;
}

/* Leaves the chunk empty at the end of the list. */
static int load_next_chunk(spool *s) {
  sdm_buf_clear(&s->chunk);
  s->at = 0;
  if (s->next_chunk != NONE) return read_chunk(s);
  const sdm_buf *tail = s->unread_tail ? &s->unread_tail->tail : NULL;
  s->unread_tail = NULL;
  if (!tail || tail->size == 0) return 0;
  size_t header_size = sizeof(chunk_header);
  return sdm_buf_append(&s->chunk, tail->data + header_size, tail->size - header_size);
}

void sdml_spool_rewind(spool *s, size_t index) {
  s->unread_tail = &s->buckets[index];
  s->next_chunk = s->buckets[index].first;
  s->at = s->chunk.size;
}

/* spool:rewind(bucket) */
static int spool_rewind(lua_State *L) {
  spool *s = sdml_spool_check(L, 1);
  size_t index = (size_t)luaL_checkinteger(L, 2) - 1;
  luaL_argcheck(L, index < s->count, 2, "no such bucket");
  sdml_spool_rewind(s, index);
  return 0;
}

/* Returns 1, 0 at the end, or an error. */
static int next(spool *s, sdml_spool_entry *e) {
  int rc = s->at == s->chunk.size ? load_next_chunk(s) : 0;
  if (rc < 0 || s->chunk.size == 0) return rc;

  const uint8_t *p = s->chunk.data + s->at, *end = s->chunk.data + s->chunk.size;
  int64_t integers[INTEGERS] = {0};
  for (int i = 0; p && i < INTEGERS; i++) p = sdm_get_varlong(p, end, &integers[i]);
  int64_t key_size = integers[KEY_SIZE], value_size = sdm_max(0, integers[VALUE_SIZE]);
  if (!p || key_size < 0 || key_size + value_size > end - p) {
    return sdm_fail(SDM_CORRUPT, "a temporary file is corrupt");
  }
  s->at = (size_t)(p + key_size + value_size - s->chunk.data);
  e->key = (const char *)p;
  e->key_size = (size_t)key_size;
  e->value = integers[VALUE_SIZE] < 0 ? NULL : e->key + key_size;
  e->value_size = (size_t)value_size;
  memcpy(e->numbers, integers + FIRST_NUMBER, sizeof e->numbers);
  return 1;
}

bool sdml_spool_next(lua_State *L, spool *s, sdml_spool_entry *e) {
  int rc = next(s, e);
  if (rc < 0) raise_failure(L, rc);
  return rc == 1;
}

/* spool:next() -> key, value, three numbers | nothing at the end */
static int spool_next(lua_State *L) {
  sdml_spool_entry e = {};
  if (!sdml_spool_next(L, sdml_spool_check(L, 1), &e)) return 0;
  lua_pushlstring(L, e.key, e.key_size);
  sdml_push_bytes(L, e.value, e.value ? (int64_t)e.value_size : NONE);
  for (int i = 0; i < SDML_SPOOL_NUMBERS; i++) sdml_pushint(L, e.numbers[i]);
  return INTEGERS;
}

void sdml_add_spool(lua_State *L) {
  static const luaL_Reg methods[] = {{"add", spool_add},
                                     {"rewind", spool_rewind},
                                     {"next", spool_next},
                                     {"close", spool_close},
                                     {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", spool_close}, {NULL, NULL}};
  sdml_class(L, SPOOL, methods, meta);
  lua_pop(L, 1);
  lua_pushcfunction(L, spool_new);
  lua_setfield(L, -2, "spool");
}
