rockspec_format = "3.0"
package = "sediment-registry"
version = "scm-1"
-- `luarocks make` in a checkout fetches nothing. `make rock` writes rockspecs with a full URL.
source = { url = "git+file://." }
description = {
  summary = "A schema registry client for Sediment, over libcurl",
  detailed = [[
Lets the option registry of sediment.open fetch Avro, Protobuf and JSON schemas. Needs libcurl 7.66
or later, which is located with pkg-config.]],
  license = "MIT",
  maintainer = "Sediment authors",
  labels = { "database", "log", "avro", "protobuf" },
}
supported_platforms = { "linux" }
dependencies = {
  "lua >= 5.1, < 5.6",
  "sediment",
}
build = {
  type = "make",
  build_pass = false,
  install_target = "install-rock",
  variables = {
    ROCK = "sediment-registry",
    CFLAGS = "$(CFLAGS)",
    LUA = "$(LUA)",
    LUA_INCDIR = "$(LUA_INCDIR)",
    LUADIR = "$(LUADIR)",
    LIBDIR = "$(LIBDIR)",
  },
}
