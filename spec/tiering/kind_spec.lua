-- A tier keeps the kind of a topic.
local fixture = require "tiering.fixture"
local sediment = require "sediment"
local support = require "support"

describe("a restore from a tier", function()
  after_each(fixture.cleanup)

  it("has the kind that the topic has had last", function()
    local f = fixture.new()
    local function restored_kind()
      f:fill(1)
      assert.equal(0, f.store:maintain().failed)
      local path = support.foreign() .. "restored"
      assert(sediment.restore(f.url, path))
      return support.open(path, { readonly = true }):topic("t"):config().kind
    end
    assert.equal("none", restored_kind())
    assert(assert(f.store:kv "t"):close())
    assert.equal("table", restored_kind())
    assert(f.topic:alter({}, { "kind" }))
    assert.equal("none", restored_kind())
  end)
end)
