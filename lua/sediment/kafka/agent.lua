-- What csrc/lua_kafka/agent.c loads into a worker thread: it serves either a store or a mirror.
require "sediment"
local serve_store = require "sediment.api.agent"
local worker = require "sediment.mirror.engine.worker"

return function(task, ...)
  if task == "mirror" then return worker.serve(...) end
  return serve_store(task, ...)
end
