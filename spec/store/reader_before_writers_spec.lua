-- A read-only handle that was opened while nobody had the store open sees what is appended later at once, not when it has reached the file.
local sediment = require "sediment"
local support = require "support"

describe("a read-only handle opened before the writers", function()
  local path

  before_each(function()
    path = support.path()
    local store = support.open(path)
    store:topic("t", {}):append("a", "1")
    store:close()
  end)
  after_each(support.cleanup)

  for title, counts in pairs { equal = { 2, 2, 2, 2 }, growing = { 1, 2, 3, 4 } } do
    it("follows writers that each buffer records and exit, in " .. title .. " numbers", function()
      local topic = assert(support.open(path, { readonly = true }):topic "t")
      local read = topic:records { from = 1, follow = true, timeout_ms = 0 }
      local offset = 0
      for _, count in ipairs(counts) do
        local writer = support.open(path)
        for i = 1, count do assert(writer:topic("t"):append("k", offset + i)) end
        for _ = 1, count do
          offset = offset + 1
          local found, _, value = read()
          assert.same({ offset, tostring(offset) }, { found, value })
        end
        assert(writer:close())
      end
    end)
  end

  local function follows(handle)
    assert.equal("a=1", support.words(handle:records()))
    local store = support.open(path)
    local topic = store:topic "t"
    for i = 2, 5 do
      topic:append("b", tostring(i))
      if i == 4 then topic:roll() end
      assert.equal(i, handle:latest())
    end
    assert.equal("a=1 b=2 b=3 b=4 b=5", support.words(handle:records()))
    assert.equal(4, handle:segments()[2].base_offset)
    store:close()
    assert.equal("a=1 b=2 b=3 b=4 b=5", support.words(handle:records()))
  end

  it("of the store", function() follows(support.open(path, { readonly = true }):topic "t") end)
  it("of the partition", function() follows(assert(sediment.open_partition(path .. "/t-0"))) end)

  it("while it reads", function()
    local topic = support.open(path, { readonly = true }):topic "t"
    local store = support.open(path)
    local read = topic:records()
    store:topic("t"):append("b", "2")
    assert.equal("a=1", support.words(read))
    assert.equal("a=1 b=2", support.words(topic:records()))
  end)

  it("does not take a segment that was compacted under it for a truncated one", function()
    local store = support.open(path)
    local topic = assert(store:topic("c", { cleanup_policy = "compact" }))
    for i = 1, 3 do
      support.now = support.now + 1
      assert(topic:append("k" .. i, "v") and topic:append("same", i) and topic:roll())
    end
    assert(store:close())
    local read = support.open(path, { readonly = true }):topic("c"):records()
    assert.equal(0, (read()))
    store = support.open(path)
    assert(store:topic("c"):compact { force = true } and store:close())
    assert.matches("k2=v k3=v same=3$", support.words(read))
  end)
end)
