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
    for options, count in pairs { ["--last=2"] = 6, ["--to=3"] = 9, ["--max=5"] = 5 } do
      assert.equal(count, select(2, run("cat", "a", "--json", options):gsub("\n", "")))
    end
  end)
end)
