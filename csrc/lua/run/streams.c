/* Finds the failures of a script's files, which the script itself may have ignored. */
#include <errno.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <string.h>

#include "lua/local.h"
#include "os/user_file.h"

/* Returns the stream of a file, or NULL if that is closed. A file from a weak table may await its
** finalizer, which any allocation of Lua can run. So the stream is valid only until the next one.
** In LuaJIT the file may have another metatable, so the caller checks its type. */
static FILE *open_stream(lua_State *L, int index) {
  luaL_checktype(L, index, LUA_TUSERDATA);
#if LUA_VERSION_NUM >= 503
  const luaL_Stream *file = lua_touserdata(L, index);
  return file->closef ? file->f : NULL;
#else
  return *(FILE **)lua_touserdata(L, index);
#endif
}

static const char HALF_FULL[] = "half full";

/* What one record may write through a line buffer without the risk of a full disk. */
enum { LINE_ROOM = 2048 };

static bool has_line_buffer(FILE *stream) { return __flbf(stream) && __fwritable(stream); }

/* The next line flushes a line buffer, so that needs the same check as one that is half full. */
static const char *buffer_level(FILE *stream) {
  if (has_line_buffer(stream)) return HALF_FULL;
  size_t size = __fpending(stream);
  if (size == 0) return "empty";
  return 2 * size < __fbufsize(stream) ? "filled" : HALF_FULL;
}

static const char *buffer_mode(FILE *stream) {
  if (__fbufsize(stream) <= 1) return "no";
  return __flbf(stream) ? "line" : "full";
}

/* core.take_stream_error(file) -> whether a call has failed since the last time, the level of its
** buffer, and after a failure the buffer's mode as for setvbuf; nothing if the file is closed */
static int take_stream_error(lua_State *L) {
  FILE *stream = open_stream(L, 1);
  if (!stream) return 0;
  bool has_failed = ferror(stream);
  if (has_failed) clearerr(stream);
  const char *level = buffer_level(stream), *mode = has_failed ? buffer_mode(stream) : NULL;
  lua_pushboolean(L, has_failed);
  lua_pushstring(L, level);
  lua_pushstring(L, mode);
  return 3;
}

/* Returns the output that awaits a flush, or NULL. Only glibc shows it. */
static const char *pending_output(FILE *stream) {
#ifdef __GLIBC__
  return stream->_IO_write_base;
#else
  (void)stream;
  return NULL;
#endif
}

/* A copy of a stream's buffer, since any write that fails drops the buffer itself. */
typedef struct {
  size_t size;
  off_t end; /* the file's position once it has these bytes, or -1 if that is unknown */
  char bytes[BUFSIZ];
} backup;

static void copy_buffer(backup *copy, FILE *stream) {
  const char *output = pending_output(stream);
  size_t size = __fpending(stream);
  copy->size = output && size <= sizeof copy->bytes ? size : 0;
  copy->end = -1;
  if (copy->size > 0) memcpy(copy->bytes, output, copy->size);
}

/* The position takes a system call, which is too slow for each record. */
static void copy_buffer_and_position(backup *copy, FILE *stream) {
  copy_buffer(copy, stream);
  if (copy->size > 0) copy->end = ftello(stream);
}

/* Puts back the part that the file has not taken, or all if the position does not tell. */
static void put_back(const backup *copy, FILE *stream) {
  off_t missing = copy->end - sdm_user_file_position(fileno(stream));
  size_t size = missing > 0 && (size_t)missing < copy->size ? (size_t)missing : copy->size;
  fwrite(copy->bytes + copy->size - size, 1, size, stream);
}

/* core.new_stream_backup() -> an empty one */
static int new_stream_backup(lua_State *L) {
  backup *copy = lua_newuserdata(L, sizeof *copy);
  copy->size = 0;
  return 1;
}

/* core.save_stream_backup(backup, file). After a failure, the backup keeps what was dropped. */
static int save_stream_backup(lua_State *L) {
  luaL_checktype(L, 1, LUA_TUSERDATA);
  FILE *stream = open_stream(L, 2);
  if (stream && !ferror(stream)) copy_buffer_and_position(lua_touserdata(L, 1), stream);
  return 0;
}

/* core.restore_stream_backup(backup, file) -> the buffer's level, and whether it now has both the
** backup and what was written since. If only one of them fits, it has the backup. */
static int restore_stream_backup(lua_State *L) {
  luaL_checktype(L, 1, LUA_TUSERDATA);
  const backup *earlier = lua_touserdata(L, 1);
  FILE *stream = open_stream(L, 2);
  if (!stream || earlier->size == 0) return 0;
  backup later;
  copy_buffer(&later, stream);
  __fpurge(stream);
  put_back(earlier, stream);
  bool fits_both = __fpending(stream) + later.size <= __fbufsize(stream);
  if (fits_both) fwrite(later.bytes, 1, later.size, stream);
  bool is_complete = fits_both && !ferror(stream);
  clearerr(stream);
  lua_pushstring(L, buffer_level(stream));
  lua_pushboolean(L, is_complete);
  return 2;
}

/* core.poll_streams(levels by file, backups by file) -> whether one of the files is closed, has
** failed, is half full or has another level. If none is, it has updated their backups. It runs for
** each record of a job. */
static int poll_streams(lua_State *L) {
  enum { LEVELS = 1, BACKUPS, KEY, VALUE };
  luaL_checktype(L, LEVELS, LUA_TTABLE);
  luaL_checktype(L, BACKUPS, LUA_TTABLE);
  lua_settop(L, BACKUPS);
  bool has_changed = false;
  lua_pushnil(L);
  while (!has_changed && lua_next(L, LEVELS)) {
    const char *old_level = luaL_checkstring(L, VALUE);
    FILE *stream = open_stream(L, KEY);
    const char *level = stream && !ferror(stream) ? buffer_level(stream) : NULL;
    has_changed = !level || level == HALF_FULL || strcmp(level, old_level) != 0;
    lua_pushvalue(L, KEY);
    lua_rawget(L, BACKUPS);
    backup *copy = lua_touserdata(L, -1);
    if (copy && !has_changed) copy_buffer(copy, stream);
    lua_settop(L, KEY);
  }
  lua_pushboolean(L, has_changed);
  return 1;
}

static int push_error(lua_State *L, int error) {
  if (!error) return 0;
  lua_pushstring(L, strerror(error));
  return 1;
}

/* Whether those bytes, which begin with its buffer, only replace some that the file has. */
static bool overwrites(FILE *stream, size_t size) {
  off_t buffer_end = ftello(stream);
  off_t end = buffer_end + (off_t)(size - __fpending(stream));
  return buffer_end >= 0 && sdm_user_file_can_overwrite(fileno(stream), end);
}

/* Returns why the stream cannot take that many bytes yet, or 0. Two kinds of file are not reopened
** here: the script may need the old contents of a readable one, and may itself have deleted one. */
static int prepare_write(FILE *stream, const char *path, size_t size) {
  int fd = fileno(stream);
  int error = sdm_user_file_check_write(fd, size);
  if (!error || overwrites(stream, size)) return 0;
  if (!path || __freadable(stream) || sdm_user_file_is_deleted(fd, path)) return error;
  int open_error = sdm_user_file_reopen(fd, path, false);
  if (!open_error) return sdm_user_file_check_write(fd, size);
  return error == EPIPE ? error : open_error; /* The reader of a FIFO may create it again. */
}

static int flush_or_keep(FILE *stream) {
  backup copy;
  copy_buffer_and_position(&copy, stream);
  if (fflush(stream) == 0) return 0;
  int error = errno;
  put_back(&copy, stream);
  clearerr(stream);
  return error;
}

/* core.flush_stream(file, path or nil) -> if that has failed, a message and whether the buffer is
** lost. It writes no part of a buffer that it knows not to fit, as that would cut a record. */
static int flush_stream(lua_State *L) {
  const char *path = luaL_optstring(L, 2, NULL);
  FILE *stream = open_stream(L, 1);
  if (!stream || __fpending(stream) == 0) return 0;
  int error = prepare_write(stream, path, __fpending(stream));
  if (!error) error = flush_or_keep(stream);
  if (!error) return 0;
  bool is_lost = __fpending(stream) == 0;
  push_error(L, error);
  lua_pushboolean(L, is_lost);
  return 2;
}

/* core.stream_buffer_size(file) -> the bytes that await a flush */
static int stream_buffer_size(lua_State *L) {
  FILE *stream = open_stream(L, 1);
  lua_pushinteger(L, stream ? (lua_Integer)__fpending(stream) : 0);
  return 1;
}

/* core.drop_stream_buffer(file) */
static int drop_stream_buffer(lua_State *L) {
  FILE *stream = open_stream(L, 1);
  if (stream) __fpurge(stream);
  return 0;
}

/* core.check_stream_space(file, path or nil, more bytes)
**   -> a message if the file cannot take its buffer and that many more */
static int check_stream_space(lua_State *L) {
  const char *path = luaL_optstring(L, 2, NULL);
  size_t more = (size_t)luaL_checkinteger(L, 3);
  FILE *stream = open_stream(L, 1);
  if (!stream) return 0;
  size_t size = __fpending(stream) + more + (has_line_buffer(stream) ? LINE_ROOM : 0);
  return push_error(L, size > 0 ? prepare_write(stream, path, size) : 0);
}

/* core.reopen_stream(file, path or nil); see sdm_user_file_reopen */
static int reopen_stream(lua_State *L) {
  const char *path = luaL_optstring(L, 2, NULL);
  FILE *stream = open_stream(L, 1);
  if (stream && path) sdm_user_file_reopen(fileno(stream), path, __freadable(stream));
  return 0;
}

/* core.is_stream_deleted(file, path or nil) -> boolean */
static int is_stream_deleted(lua_State *L) {
  const char *path = luaL_optstring(L, 2, NULL);
  FILE *stream = open_stream(L, 1);
  lua_pushboolean(L, stream && path && sdm_user_file_is_deleted(fileno(stream), path));
  return 1;
}

/* core.take_write_errno() -> its message, if the last call that has failed could not write */
static int take_write_errno(lua_State *L) {
  int error = errno;
  bool lacks_space = error == ENOSPC || error == EDQUOT || error == EFBIG;
  if (!lacks_space && error != EIO && error != EROFS) return 0;
  errno = 0;
  return push_error(L, error);
}

#if LUA_VERSION_NUM >= 503

enum { ORIGINAL_CLOSE = 1, OBSERVER };

/* Pushes the table that has those two for the file at index 1. */
static void push_entry(lua_State *L) {
  if (!luaL_getsubtable(L, LUA_REGISTRYINDEX, "sediment.watched_files")) {
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "k");
    lua_setfield(L, -2, "__mode");
    lua_setmetatable(L, -2);
  }
  lua_pushvalue(L, 1);
  if (lua_rawget(L, -2) == LUA_TNIL) {
    lua_pop(L, 1);
    lua_createtable(L, 2, 0);
    lua_pushvalue(L, 1);
    lua_pushvalue(L, -2);
    lua_rawset(L, -4);
  }
  lua_remove(L, -2);
}

/* The closing function of a watched file. */
static int close_and_report(lua_State *L) {
  enum { ENTRY = 2 };
  luaL_Stream *file = lua_touserdata(L, 1);
  bool has_failed = ferror(file->f);
  lua_settop(L, 1);
  push_entry(L);
  lua_rawgeti(L, ENTRY, ORIGINAL_CLOSE);
  lua_pushvalue(L, 1);
  lua_call(L, 1, LUA_MULTRET);
  int count = lua_gettop(L) - ENTRY;
  lua_rawgeti(L, ENTRY, OBSERVER);
  lua_pushboolean(L, has_failed);
  for (int i = 1; i <= count; i++) lua_pushvalue(L, ENTRY + i);
  lua_call(L, count + 1, 0);
  return count;
}

/* core.watch_close(file, observer); see job/hosted/close_watch.lua */
static int watch_close(lua_State *L) {
  luaL_Stream *file = luaL_checkudata(L, 1, LUA_FILEHANDLE);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  push_entry(L);
  lua_pushvalue(L, 2);
  lua_rawseti(L, -2, OBSERVER);
  if (!open_stream(L, 1) || file->closef == close_and_report) return 0;
  lua_pushcfunction(L, file->closef);
  lua_rawseti(L, -2, ORIGINAL_CLOSE);
  file->closef = close_and_report;
  return 0;
}

#endif

const luaL_Reg sdml_streams_functions[] = {
    {"take_stream_error", take_stream_error},
    {"new_stream_backup", new_stream_backup},
    {"save_stream_backup", save_stream_backup},
    {"restore_stream_backup", restore_stream_backup},
    {"poll_streams", poll_streams},
    {"flush_stream", flush_stream},
    {"stream_buffer_size", stream_buffer_size},
    {"drop_stream_buffer", drop_stream_buffer},
    {"check_stream_space", check_stream_space},
    {"reopen_stream", reopen_stream},
    {"is_stream_deleted", is_stream_deleted},
    {"take_write_errno", take_write_errno},
#if LUA_VERSION_NUM >= 503
    {"watch_close", watch_close},
#endif
    {NULL, NULL},
};
