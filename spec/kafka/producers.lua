-- Producers in other processes, for the specs on a real broker.
local real = require "kafka.real"
local support = require "support"

local producers = {}

--- Runs a program until `kill` is called on the result.
function producers.spawn(source)
  local program = support.path() .. ".lua"
  local file = assert(io.open(program, "w"))
  file:write(source)
  file:close()
  local pipe = assert(io.popen(("echo $$; exec %s %s"):format(os.getenv "SEDIMENT_LUA", program)))
  local pid = assert(pipe:read "*n")
  return { kill = function()
    real.run("kill -9 " .. pid)
    pipe:close()
  end }
end

--- Leaves a transaction of that id open in a partition, as a killed client does.
function producers.leave_open(topic, name, id, p)
  p = p or 0
  local log_end = assert(topic:latest(p))
  -- The record for a deleted topic keeps the transaction open while librdkafka looks for it.
  local child = producers.spawn(([[
    local store = assert(require("sediment").open(%q, { transactional_id = %q,
      options = { ["topic.metadata.propagation.max.ms"] = 60000 } }))
    local events, deleted = assert(store:topic(%q)), assert(store:topic(%q, {}))
    assert(store:delete_topic(%q))
    os.execute "sleep 0.3"
    store:transaction(function(tx)
      tx:append(events, "k", "lost", { partition = %d })
      tx:append(deleted, "k", "lost")
    end)]]):format(real.PATH, id, name, id, id, p))
  local is_written = real.await(60, function() return topic:latest(p) > log_end end)
  child:kill()
  assert(is_written)
end

return producers
