-- The name under which csrc/lua_kafka/agent.c loads this module.
return require "sediment.api.agent"
