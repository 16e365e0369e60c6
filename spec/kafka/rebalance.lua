-- Keeps a group rebalancing for longer than one poll of its reader waits.
local disk = require "disk"
local real = require "kafka.real"

local rebalance = {}

-- The reader's settings. A poll waits for half of the timeout.
rebalance.OPTIONS = '{ timeout_ms = 6000, options = { ["heartbeat.interval.ms"] = 100 } }'
rebalance.PROPERTIES = "default.api.timeout.ms=6000\nheartbeat.interval.ms=100\n"

--- The source of the reader's function pause(), which returns once the rebalance has begun.
function rebalance.pause(directory)
  return ([[
    local function pause()
      os.execute("cd '%s' && touch reading && " ..
        "timeout 60 sh -c 'until [ -e go ]; do sleep 0.05; done'")
    end
  ]]):format(directory)
end

--- Calls start(), which starts a reader in another process. At the reader's first record one member
--- leaves the group, and another one does not rejoin for a while. Both read another topic.
function rebalance.stall(group, directory, start)
  local _, store, other = real.topic_of({}, { options = { ["heartbeat.interval.ms"] = 100 } })
  local slow = assert(store:consumer { topics = { other }, group = group })
  local leaving = assert(store:consumer { topics = { other }, group = group })
  start()
  assert(real.await(60, function()
    slow:poll { timeout_ms = 20 }
    leaving:poll { timeout_ms = 20 }
    return real.run(("test -e '%s/reading'"):format(directory))
  end), "the reader has not started")
  assert(leaving:close())
  disk.run(("sleep 0.5; touch '%s/go'; sleep 4"):format(directory))
  assert(slow:close())
end

return rebalance
