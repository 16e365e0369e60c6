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
