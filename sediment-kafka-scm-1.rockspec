rockspec_format = "3.0"
package = "sediment-kafka"
version = "scm-1"
-- `luarocks make` in a checkout fetches nothing. `make rock` writes rockspecs with a full URL.
source = { url = "git+file://." }
description = {
  summary = "Sediment's stores on a Kafka cluster, over librdkafka",
  detailed = [[
sediment.open "kafka://host:port": topics, consumers and state tables of a Kafka cluster by the same calls as in a store of Sediment's.]],
  license = "MIT",
  maintainer = "Sediment authors",
  labels = { "database", "log", "kafka" },
}
supported_platforms = { "linux" }
dependencies = {
  "lua >= 5.1, < 5.6",
  "sediment",
}
external_dependencies = {
  RDKAFKA = { header = "librdkafka/rdkafka.h", library = "rdkafka" },
}
build = {
  type = "make",
  build_pass = false,
  install_target = "install-rock",
  variables = {
    ROCK = "sediment-kafka",
    CFLAGS = "$(CFLAGS)",
    CPPFLAGS = "-I$(RDKAFKA_INCDIR)",
    LDFLAGS = "-L$(RDKAFKA_LIBDIR) -Wl,-rpath,$(RDKAFKA_LIBDIR)",
    LUA = "$(LUA)",
    LUA_INCDIR = "$(LUA_INCDIR)",
    LUADIR = "$(LUADIR)",
    LIBDIR = "$(LIBDIR)",
  },
}
