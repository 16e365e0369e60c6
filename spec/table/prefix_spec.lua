local support = require "support"

describe("a table with a prefix", function()
  after_each(support.cleanup)

  local function contents(state, prefix)
    local values = {}
    for key, value in state:pairs { prefix = prefix } do values[key] = value end
    return values
  end

  it("agrees with the whole table, now and in the past", function()
    for seed = 1, 12 do
      math.randomseed(seed)
      local store, partitions = support.open(support.foreign() .. "/store"), seed % 3 + 1
      local topic = store:topic("t", { cleanup_policy = "compact", partitions = partitions })
      local following = assert(store:table("t", { prefix = "a" }))
      for i = 1, 80 do
        local key = (i % 3 == 0 and "b" or "a") .. math.random(8)
        local where = { partition = math.random(partitions) - 1, timestamp = math.random(50) }
        assert(topic:append(key, math.random(3) > 1 and "v" .. i or nil, where))
        if i % 7 == 0 then assert(following:update()) end
      end
      assert(following:update())
      local expected = contents(store:table "t", "a")
      assert.same(expected, contents(following))
      assert.same(expected, contents(store:table("t", { prefix = "a" })))
      assert.same(expected, contents(store:table("t", { prefix = "a", at = { time = 50 } })))
    end
  end)

  it("writes only its own keys", function()
    local store = support.open(support.foreign() .. "/store")
    store:topic("t", { cleanup_policy = "compact" })
    local state = assert(store:table("t", { prefix = "1" }))
    assert(state:put(12, "v"))
    assert.equal("readonly", select(3, state:put("2", "v")))
    assert.same({ ["12"] = "v" }, contents(state))
    assert.has_error(function() store:table("t", { prefix = "1", shared = true }) end)
  end)
end)
