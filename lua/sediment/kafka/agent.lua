-- What csrc/lua_kafka/agent.c loads into a worker thread: it serves either a store or a mirror.
require "sediment"
require "sediment.kafka" -- LuaJIT would not try again, so it must fail while the thread starts.
local serve_store = require "sediment.api.agent"
local worker = require "sediment.mirror.engine.worker"

return function(task, ...)
  if task == "mirror" then return worker.serve(...) end
  return serve_store(task, ...)
end
