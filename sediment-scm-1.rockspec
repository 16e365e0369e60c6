rockspec_format = "3.0"
package = "sediment"
version = "scm-1"
-- `luarocks make` in a checkout fetches nothing. `make rock` writes rockspecs with a full URL.
source = { url = "git+file://." }
description = {
  summary = "An embedded log store with Apache Kafka's storage semantics and bytes on disk",
  detailed = [[
Topics of keyed records in append-only segments, retention by time and size, log compaction by key with tombstones, consumer groups,
and state tables rebuilt from compacted topics, in Apache Kafka's own on-disk format. For Lua 5.3 to 5.5, LuaJIT and OpenResty.]],
  license = "MIT",
  maintainer = "Sediment authors",
  labels = { "database", "log", "kafka", "openresty" },
}
supported_platforms = { "linux" }
dependencies = {
  "lua >= 5.1, < 5.6",
  "argparse >= 0.7.0",                     -- of the command alone
}
external_dependencies = {
  XXHASH = { header = "xxhash.h" },
}
build = {
  type = "make",
  build_pass = false,
  install_target = "install-rock",
  variables = {
    ROCK = "sediment",
    CFLAGS = "$(CFLAGS)",
    CPPFLAGS = "-I$(XXHASH_INCDIR)",
    BINDIR = "$(BINDIR)",
    LUA = "$(LUA)",
    LUA_INCDIR = "$(LUA_INCDIR)",
    LUADIR = "$(LUADIR)",
    LIBDIR = "$(LIBDIR)",
    DOCDIR = "$(PREFIX)/docs",
  },
}
deploy = {
  wrap_bin_scripts = false,                -- The wrapper could start plain Lua 5.1 for LuaJIT.
}
test_dependencies = {
  "busted",
}
test = {
  type = "busted",
}
