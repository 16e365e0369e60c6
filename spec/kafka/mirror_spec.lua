-- Mirrors to and from a real broker. spec/kafka/mirroring runs this.
local real = require "kafka.real"
local support = require "support"

local cases = dofile "spec/mirror/cases.lua"
local here, cluster = {}, { is_cluster = true }

function here.open()
  local path = support.path()
  return support.open(path), path
end

function cluster.open() return real.open { timeout_ms = 60000 }, real.PATH end

it("rejects a client's settings when the mirror is created", function()
  assert.matches("acks", support.raised(require "sediment".mirror, {
    source = real.PATH, source_options = { options = { acks = 0 } }, target = real.PATH,
    topic = "t",
  }))
end)

for title, kinds in pairs { to = { here, cluster }, from = { cluster, here } } do
  describe("a mirror " .. title .. " a cluster", function()
    cases(kinds[1], kinds[2], real.fresh)
    after_each(function()
      real.close_all()
      support.cleanup()
    end)
  end)
end
