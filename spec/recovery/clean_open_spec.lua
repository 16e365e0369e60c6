-- Opening a store that was shut down cleanly checks every segment, but lists only the active one.
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"

describe("a store that was shut down cleanly", function()
  local path

  local function with_topic(f)
    local store = assert(sediment.open(path, { background = false }))
    f(assert(store:topic("t", {})))
    assert(store:close())
  end

  local function file(base, extension) return ("%s/t-0/%020d.%s"):format(path, base, extension) end

  before_each(function()
    path = support.foreign() .. "store"
    with_topic(function(topic)
      for _ = 1, 4 do assert(topic:append("a", "v") and topic:append("b", "v") and topic:roll()) end
    end)
  end)
  after_each(support.cleanup)

  it("rebuilds the missing and corrupt files of segments that are never read", function()
    local before = { disk.read(file(2, "timeindex")), disk.read(file(4, "digest")) }
    assert(os.remove(file(0, "index")) and os.remove(file(4, "digest")))
    disk.write(file(2, "timeindex"), "")
    disk.write(file(6, "index"), ("\255"):rep(8))
    with_topic(function() end)
    assert.same(before, { disk.read(file(2, "timeindex")), disk.read(file(4, "digest")) })
    assert.same({ "", "" }, { disk.read(file(0, "index")), disk.read(file(6, "index")) })
  end)

  it("counts a truncated segment of a copy", function()
    disk.copy(path, path .. "2")
    path = path .. "2"
    disk.write(file(2, "log"), "")
    with_topic(function(topic) assert.equal(1, topic:stats().partitions[0].corrupt_batches) end)
  end)

  it("reads the old segments after it has rolled a new one", function()
    with_topic(function(topic)
      assert(topic:append("c", "v") and topic:roll())
      assert.equal(0, (topic:records()()))
      assert.equal(6, #topic:segments())
    end)
  end)

  it("saves a log start in the middle of a segment that it has not listed", function()
    with_topic(function(topic) assert(topic:delete_records(3)) end)
    local checkpoint = path .. "/log-start-offset-checkpoint"
    with_topic(function() assert(os.remove(checkpoint)) end)
    assert.equal("0\n1\nt 0 3\n", disk.read(checkpoint))
  end)
end)
