local support = require "support"

describe("a consumer of many partitions", function()
  after_each(support.cleanup)

  it("delivers everything once, and does not let a busy partition starve an idle one", function()
    local topic, store = support.topic { partitions = 70 }
    local consumer, seen = store:consumer { topics = { "t" } }, {}
    for i = 1, 700 do topic:append("k", i, { partition = i % 70 }) end
    for record in consumer:records() do seen[#seen + 1] = tonumber(record.value) end
    table.sort(seen)
    for i = 1, 700 do assert(seen[i] == i) end
    for _ = 1, 100 do topic:append("k", "busy", { partition = 3 }) end
    assert.equal(1, #consumer:poll { max = 1 })
    topic:append("k", "rare", { partition = 69 })
    for _ = 1, 10 do seen[consumer:poll { max = 1 }[1].value] = true end
    assert.is_true(seen.rare)
    topic:append("k", "rare", { partition = 0 })
    assert.equal(91, #consumer:poll())
  end)

  it("still reads the others while it tails one partition", function()
    local topic, store = support.topic { partitions = 70 }
    local consumer = store:consumer { topics = { "t" } }
    local function tail(polls)
      local count = 0
      for _ = 1, polls do
        topic:append("k", "busy", { partition = 3 })
        count = count + #consumer:poll()
      end
      return count
    end
    assert.equal(50, tail(50))
    topic:append("k", "rare", { partition = 9 })
    assert.equal(6, tail(5))
    assert.equal(50, tail(50))
    topic:append("k", "rare", { partition = 9 })
    assert.equal("rare", consumer:poll()[1].value)
  end)

  it("notices a short-lived writer of a store that had long been closed", function()
    local path, store = support.begin { partitions = 2 }
    store:close()
    assert(os.execute(("find '%s' -exec touch -d 2020-01-01 {} +"):format(path)))
    local consumer = support.open(path, { readonly = true }):consumer { topics = { "t" } }
    assert.same({}, consumer:poll())
    support.start(path, [[
      local store = require("sediment").open(arg[1])
      local topic = store:topic("t", { partitions = 3 })
      for p = 1, 2 do topic:append("k", "v", { partition = p }) end
      store:close()]]):read "*a"
    assert(os.execute(("find '%s' -exec touch -d 2020-01-02 {} +"):format(path)))
    assert.equal(2, #consumer:poll())
  end)
end)
