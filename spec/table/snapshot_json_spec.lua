local cjson = require "cjson"
local support = require "support"

describe("a snapshot of decoded JSON", function()
  after_each(function()
    package.loaded.cjson = cjson
    support.cleanup()
  end)

  local function restored(value)
    local topic, store = support.topic { cleanup_policy = "compact" }
    local options = { snapshot = true, decode = function() return value end }
    topic:append("k", "v")
    assert(store:table("t", options):snapshot())
    local state = store:table("t", options)
    assert.equal("snapshot", state:stats().origin)
    return state:get "k"
  end

  it("keeps the members that a later edit leaves alone", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    local options = { snapshot = true, format = "json" }
    topic:append("k", '{"id":1523456789012345679,"tags":[],"n":1}')
    topic:append("bare", "1523456789012345679")
    for _ = 1, 2 do
      local state = store:table("t", options)
      assert(state:get "k" and state:get "bare" and state:snapshot())
    end
    local state = store:table("t", options)
    assert.equal("snapshot", state:stats().origin)
    local value = state:get "k"
    value.n = 2
    assert(state:put("k", value))
    local text = store:table("t"):get "k"
    assert.matches('"id":1523456789012345679', text, 1, true)
    assert.matches('"tags":[]', text, 1, true)
  end)

  it("of release 0.2.0 is used, but its values are decoded again", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    topic:append("k", '{"tags":[]}')
    local old = store:table("t", { snapshot = true, decode = cjson.decode })
    old.schema = "json "
    assert(old:snapshot())
    for _ = 1, 2 do
      local state = store:table("t", { snapshot = true, format = "json" })
      assert.equal("snapshot", state:stats().origin)
      assert(state:put("copy", state:get "k") and state:close())
      assert.equal('{"tags":[]}', store:table("t"):get "copy")
    end
  end)

  it("keeps null", function()
    local value = cjson.decode '{"a": null, "b": [1, null, 3]}'
    assert.same(value, restored(value))
    assert.equal(cjson.null, restored(cjson.null))
  end)

  it("keeps the array markers of OpenResty's cjson", function()
    local resty = { array_mt = {}, empty_array_mt = {}, empty_array = debug.upvalueid(restored, 1) }
    package.loaded.cjson = resty
    local value = restored {
      setmetatable({ 1 }, resty.array_mt), setmetatable({}, resty.empty_array_mt),
      resty.empty_array,
    }
    assert.equal(resty.array_mt, getmetatable(value[1]))
    assert.equal(resty.empty_array_mt, getmetatable(value[2]))
    assert.same({ { 1 }, {}, resty.empty_array }, value)
  end)
end)
