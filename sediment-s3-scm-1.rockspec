rockspec_format = "3.0"
package = "sediment-s3"
version = "scm-1"
-- `luarocks make` in a checkout fetches nothing. `make rock` writes rockspecs with a full URL.
source = { url = "git+file://." }
description = {
  summary = "S3 as the remote tier of a Sediment store, over libcurl",
  detailed = [[
Adds s3://bucket/prefix to the store option remote.storage.url. Needs libcurl 7.88 or later,
OpenSSL's libcrypto and Expat, which are located with pkg-config.]],
  license = "MIT",
  maintainer = "Sediment authors",
  labels = { "database", "log", "s3" },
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
    ROCK = "sediment-s3",
    CFLAGS = "$(CFLAGS)",
    LUA = "$(LUA)",
    LUA_INCDIR = "$(LUA_INCDIR)",
    LUADIR = "$(LUADIR)",
    LIBDIR = "$(LIBDIR)",
  },
}
