-- Row mirrors to and from a real broker. spec/kafka/mirroring runs this.
local cases = require "changelog.cases"
local real = require "kafka.real"
local sediment = require "sediment"
local support = require "support"

local function cluster() return real.open { timeout_ms = 60000 } end
local function here() return support.open(support.path()) end

describe("a row mirror", function()
  before_each(function() support.now = sediment.now() end)
  after_each(function()
    real.close_all()
    support.cleanup()
  end)

  it("from a cluster equals the database", function()
    cases.history(cluster(), here(), real.fresh(), 2, 3)
  end)

  it("to a cluster equals the database", function()
    cases.history(here(), cluster(), real.fresh(), 8, 3)
  end)
end)
