/* Reads one partition into a Lua table with librdkafka. It joins no group, checks CRCs as Sediment
** does, and has a queue that is large enough never to pause the fetches. */
#include <librdkafka/rdkafka.h>

#include "peers.h"

constexpr int TIMEOUT_MS = 60000;

static rd_kafka_t *connect_to(lua_State *L, const char *servers) {
  const char *const settings[][2] = {
      {"bootstrap.servers", servers},
      {"check.crcs", "true"},
      {"enable.partition.eof", "true"},
      {"fetch.wait.max.ms", "1"},
      {"max.partition.fetch.bytes", "4194304"},
      {"queued.min.messages", "10000000"},
      {"queued.max.messages.kbytes", "2097151"},
  };
  char problem[256];
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
    const char *name = settings[i][0], *value = settings[i][1];
    if (rd_kafka_conf_set(conf, name, value, problem, sizeof problem) != RD_KAFKA_CONF_OK) {
      luaL_error(L, "librdkafka: %s", problem);
    }
  }
  rd_kafka_t *client = rd_kafka_new(RD_KAFKA_CONSUMER, conf, problem, sizeof problem);
  if (!client) luaL_error(L, "librdkafka: %s", problem);
  return client;
}

typedef struct replay {
  lua_State *L;
  rd_kafka_resp_err_t ended_by;
} replay;

static void apply(rd_kafka_message_t *message, void *context) {
  replay *state = context;
  if (message->err) {
    state->ended_by = message->err;
    return;
  }
  lua_pushlstring(state->L, message->key, message->key_len);
  if (message->payload) {
    lua_pushlstring(state->L, message->payload, message->len);
  } else {
    lua_pushnil(state->L);
  }
  lua_rawset(state->L, 1);
}

/* The client is left to the exit of the process, since its shutdown is no part of a rebuild. */
int peer_kafka_replay(lua_State *L) {
  rd_kafka_t *client = connect_to(L, luaL_checkstring(L, 2));
  rd_kafka_topic_t *topic = rd_kafka_topic_new(client, luaL_checkstring(L, 3), NULL);
  if (rd_kafka_consume_start(topic, 0, 0) < 0) return luaL_error(L, "librdkafka cannot start");
  replay state = {.L = L};
  while (!state.ended_by) {
    int count = rd_kafka_consume_callback(topic, 0, TIMEOUT_MS, apply, &state);
    if (count <= 0) return luaL_error(L, "librdkafka has returned no record");
  }
  if (state.ended_by != RD_KAFKA_RESP_ERR__PARTITION_EOF) {
    return luaL_error(L, "librdkafka: %s", rd_kafka_err2str(state.ended_by));
  }
  rd_kafka_consume_stop(topic, 0);
  lua_settop(L, 1);
  return 1;
}
