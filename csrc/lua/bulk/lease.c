/* A lease lets consumer:records{ reuse = true } take records straight from a partition's reader,
** without the copies that reading ahead needs. It ends at anything unusual, and leaves that to the
** next poll. */
#include "log/read/reader.h"
#include "lua/bulk/bulk.h"

static const char SDML_LEASE[] = "sediment.lease";

/* lua/sediment/consumer/reuse.lua repeats the layout up to `is_stopped`. */
struct sdml_lease {
  sdml_object object;
  sdml_reader *reader; /* kept alive by the companion */
  int32_t count;
  bool is_ahead; /* the reader has passed a record that was not returned, or has failed */
  bool is_stopped;
  int32_t limit;
  int64_t floor, late_purges;
  sdm_control *control; /* valid while the reader is open */
};

static inline bool has_purged(const sdml_lease *l) {
  return atomic_load(&l->control->purge_floor) > l->floor ||
         atomic_load(&sdm_control_late_purges(l->control)->count) != l->late_purges;
}

int sdml_ffi_lease_step(sdml_lease *l) {
  sdml_reader *r = l->reader;
  if (l->count == l->limit || l->is_stopped || l->is_ahead) return 0;
  if (r->busy || *r->closed || !r->reader) return 0;
  int rc = sdm_reader_next(r->reader, &r->record);
  l->is_ahead = rc != 0;
  /* The floor rises before a tombstone is removed, so it is checked after the read. */
  r->busy = rc == 1 && !has_purged(l);
  return r->busy;
}

/* Returns the record that a step has read, unless a finalizer stops the lease meanwhile. */
static inline int push_fields(lua_State *L, sdml_lease *l) {
  const sdm_record *r = &l->reader->record;
  sdml_pushint(L, r->offset);
  sdml_pushint(L, r->timestamp);
  sdml_push_bytes(L, r->key, r->key_size);
  sdml_push_bytes(L, r->value, r->value_size);
  if (r->header_count > 0) sdml_push_headers(L, r);
  l->reader->busy = false;
  if (l->is_stopped) return 0;
  l->is_ahead = false;
  l->count++;
  return r->header_count > 0 ? 5 : 4;
}

static int next_fields(lua_State *L) {
  sdml_lease *l = lua_touserdata(L, lua_upvalueindex(1));
  return sdml_ffi_lease_step(l) ? push_fields(L, l) : 0;
}

/* lease:fields() -> the record of a step that was taken through the FFI */
static int lease_fields(lua_State *L) {
  sdml_lease *l = sdml_self(L, SDML_LEASE);
  return l->reader->busy && l->is_ahead ? push_fields(L, l) : 0;
}

/* lease:iterator() -> a function that returns offset, timestamp, key, value, headers, or nothing */
static int lease_iterator(lua_State *L) {
  sdml_self(L, SDML_LEASE);
  lua_settop(L, 1);
  lua_pushcclosure(L, next_fields, 1);
  return 1;
}

/* lease:stop() -> the number of records returned, whether the reader must be reopened */
static int lease_stop(lua_State *L) {
  sdml_lease *l = sdml_self(L, SDML_LEASE);
  l->is_stopped = true;
  sdml_pushint(L, l->count);
  lua_pushboolean(L, l->is_ahead);
  return 2;
}

/* core.lease(reader, most records, purge floor, count of late purges) -> lease | nothing, if
** one of those has changed, or there is no control page to read them from */
static int lease_new(lua_State *L) {
  sdml_reader *r = luaL_checkudata(L, 1, SDML_READER);
  sdml_lease *l = sdml_new(L, sizeof *l, SDML_LEASE, 1);
  l->reader = r;
  l->limit = (int32_t)luaL_checkinteger(L, 2);
  l->floor = sdml_int(L, 3, 3, "floor");
  l->late_purges = sdml_int(L, 4, 4, "late purges");
  if (*r->closed || !r->reader) return 0;
  l->control = __atomic_load_n(&sdm_reader_log(r->reader)->control, __ATOMIC_ACQUIRE);
  return l->control && !has_purged(l);
}

void sdml_add_lease(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"fields", lease_fields}, {"iterator", lease_iterator}, {"stop", lease_stop}, {NULL, NULL}};
  sdml_class(L, SDML_LEASE, methods, (const luaL_Reg[]){{NULL, NULL}});
  lua_pop(L, 1);
  lua_pushcfunction(L, lease_new);
  lua_setfield(L, -2, "lease");
}
