-- A plain copy whose target has been left alone for long, or has been written by a mirror.
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local DAY = 86400000

describe("a plain copy", function()
  local source, target

  before_each(function()
    support.now = sediment.now()
    source, target = sites.new { retention_ms = -1 }, sites.new()
    assert(source.topic:append("k", "1"))
    assert.equal(0, select(2, sites.copy(source, target)))
    assert(source.topic:append("k", "2"))
  end)
  after_each(function() support.cleanup() end)

  it("resumes in a local target after weeks", function()
    for _ = 1, 4 do
      support.now = support.now + 5 * DAY
      assert(target.store:maintain())
    end
    assert.equal(0, select(2, sites.copy(source, target)))
    assert.equal("k=1 k=2", sites.words(target))
  end)

  it("names lost progress as a cause of unknown records", function()
    assert(target.store:delete_group "sediment-copy.t")
    local said, status = sites.copy(source, target)
    assert.equal(1, status)
    assert.matches("group 'sediment%-copy.t' has expired or was deleted", said)
  end)

  it("does not take a mirror for another producer", function()
    sites.mirror(source, target)
    local said, status = sites.copy(source, target)
    assert.equal(1, status)
    assert.matches("cannot continue from a mirror", said)
    assert.is_nil(said:find "delete the topic")
  end)

  it("still names another producer if the mirror is of another topic", function()
    sites.mirror(source, { store = target.store, name = "t2" })
    assert(target.topic:append("k", "foreign"))
    assert.matches("another producer", (sites.copy(source, target)))
  end)
end)
