-- Runs calls that wait on an event loop. A call that blocks the loop or misses its wake-up hangs.
--     LUA scenarios.lua LOOP PATH SCENARIO...
package.path = arg[0]:gsub("[^/]*$", "?.lua;") .. package.path
local host = require "scenarios.host"
local sediment = require "sediment"

require("sediment.scheduler.poller").fallback_ms = 1e9

local scenarios = {}
for _, file in ipairs { "records", "tables", "interleaving", "services" } do
  for title, scenario in pairs(require("scenarios." .. file)) do scenarios[title] = scenario end
end

for i = 3, #arg do
  local is_done
  host.name = ("%s-%s-%.0f"):format(arg[1], arg[i], sediment.now())
  local store = host.open()
  local topic = assert(store:topic(host.name, { retention_ms = -1 }))
  host.loop.spawn(function()
    scenarios[arg[i]](store, topic, host.name)
    assert(store:close())
    is_done = true
  end)
  host.loop.run()
  print(arg[i] .. (is_done and " ok" or " never finished"))
end
