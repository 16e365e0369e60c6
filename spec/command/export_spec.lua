-- `cat --json | produce` must end with the latest value of each key.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("an export of a compacted topic that has gained partitions", function()
  after_each(support.cleanup)

  it("loads with the same values, however many keys it has", function()
    local path = support.path()
    local store = support.open(path)
    local topic = assert(store:topic("a", { cleanup_policy = "compact", partitions = 2 }))
    assert(store:topic("b", { cleanup_policy = "compact", partitions = 4 }))
    for key = 1, 2000 do assert(topic:append(key, "old")) end
    assert(topic:alter { partitions = 3 })
    support.now = support.now + 1
    for key = 1, 2000 do assert(topic:append(key, key % 7 > 0 and "new" or nil)) end
    local function run(command, ...)
      return support.succeeded(scripts.sediment("/", command, "--store", path, ...))
    end
    disk.write(path .. "/../a.jsonl", run("cat", "a", "--json"))
    run("produce", "b", path .. "/../a.jsonl")
    assert.equal(run("dump", "a"), run("dump", "b"))
    local before_growth = ("--to=@%.0f"):format(support.now)
    for options, count in pairs { ["--last=2"] = 6, [before_growth] = 2000, ["--max=5"] = 5 } do
      assert.equal(count, select(2, run("cat", "a", "--json", options):gsub("\n", "")))
    end
  end)

  it("is reported if any one of many keys ends with an older value", function()
    local path = support.path()
    local store = support.open(path)
    local topic = assert(store:topic("a", { cleanup_policy = "compact", partitions = 2 }))
    local function append(key, p, time)
      assert(topic:append(key, "at " .. time, { partition = p, timestamp = support.now + time }))
    end
    local function fill(first)
      for i = first, first + 19999 do append("other key " .. i, 0, 0) end
    end
    assert(topic:alter { partitions = 3 } and store:topic("b", { cleanup_policy = "compact" }))
    fill(0)
    append("moved", 0, 0)
    fill(20000)
    append("ahead", 1, 1) -- It holds the next record back.
    append("moved", 1, -1)
    assert(topic:flush())
    local file = path .. "/../a.jsonl"
    disk.write(file, (scripts.sediment("/", "cat", "a", "--json", "--store", path)))
    local _, errors, status = scripts.sediment("/", "produce", "b", file, "--store", path)
    assert.equal(0, status)
    assert.matches("warning: the key .moved. has records in several partitions", errors)
  end)
end)
