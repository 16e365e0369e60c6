-- The scenarios of spec/hosts on a cluster.
local real = require "kafka.real"
local scripts = require "scripts"

local SCENARIOS = "tail tail tail durable other_process consumer follow watch cluster_transaction"
  .. " mirror reused_record close_table"

describe("a cluster", function()
  for _, loop in ipairs { "luv", "cqueues" } do
    it("yields to " .. loop, function()
      if not pcall(require, loop) then return pending("needs " .. loop) end
      local output = scripts.shell(("timeout 300 %s spec/hosts/scenarios.lua %s %s %s 2>&1")
        :format(os.getenv "SEDIMENT_LUA", loop, real.PATH, SCENARIOS))
      assert.equal(SCENARIOS:gsub("(%S+) ?", "%1 ok\n"), output)
    end)
  end
end)
