-- Deadlines in produce, get, dump, explain, apply and copy.
local commands = require "commands"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local HOUR = 3600000

describe("the command, with deadlines", function()
  local directory, store, topic

  before_each(function()
    directory, store = commands.begin()
    support.now = sediment.now() - HOUR
    topic = store:topic("t", { cleanup_policy = "compact" })
    assert(topic:append("gone", "1", { ttl = "1m" }) and topic:append("later", "2", { ttl = "1d" }))
  end)
  after_each(support.cleanup)

  local function command(name, ...)
    return scripts.sediment(directory, name, "--store", "store", ...)
  end

  it("produces records that expire, and leaves tombstones alone", function()
    commands.write("a:1\nb:\n", "lines")
    commands.write("k,v\nc,3\n", "rows.csv")
    support.succeeded(command("produce", "t", "lines", "-K:", "-Z", "--ttl", "2h", "-q"))
    support.succeeded(command("produce", "t", "rows.csv", "-k", "k", "--ttl", "7200000ms", "-q"))
    support.now = sediment.now()
    local state = assert(store:table "t")
    for _, key in ipairs { "a", "c" } do
      assert.is_true(state:ttl(key) > HOUR and state:ttl(key) <= 2 * HOUR)
    end
  end)

  it("rejects a bad --ttl, and records without keys", function()
    assert(store:topic("plain", {}))
    commands.write("x\n", "lines")
    local cases = { soon = "a duration", ["0s"] = "more than 0", ["1s"] = "needs a key" }
    for ttl, expected in pairs(cases) do
      local _, stderr, status = command("produce", "plain", "lines", "--ttl", ttl)
      assert.matches(expected, stderr)
      assert.not_equal(0, status)
    end
  end)

  it("gets and dumps only live keys", function()
    local _, stderr, status = command("get", "t", "gone")
    assert.matches("key 'gone' expired at", stderr)
    assert.equal(1, status)
    assert.equal("2\n", (command("get", "t", "later")))
    for _, deleted in ipairs { 0, 10000 } do -- With many deletions, dump uses no table.
      for i = 1, deleted do topic:append(i, nil) end
      assert.equal("later\t2\n", (command("dump", "t")))
      local at = ("@%.0f"):format(support.now)
      assert.equal("gone\t1\nlater\t2\n", (command("dump", "t", "--at", at)))
    end
  end)

  it("keeps deadlines from dump --json to produce", function()
    local other = assert(store:topic("other", {}))
    commands.write(command("dump", "t", "--json"), "dump.json")
    support.succeeded(command("produce", "other", "dump.json", "-q"))
    assert.same(support.contents(topic)[2].headers, support.contents(other)[1].headers)
    assert.is_true(other:config()["key.expiry"])
  end)

  it("explains when a value leaves the disk, and maintenance keeps to that", function()
    local said = command("explain", "t", "--key", "later")
    assert.matches("^The key expires at .*removed between .*max.compaction.lag.ms", said)
    local result = assert(topic:explain { key = "later" })
    local run = result.partitions[1].runs[1]
    assert.same({ support.now + 24 * HOUR, "key_expiry" }, { result.expires, run.rule })
    for _, at in ipairs { run.not_before - 1, run.not_before, run.not_after } do
      assert.matches("later=2", support.words(topic:records()))
      support.now = at
      assert(store:maintain())
    end
    assert.not_matches("later=2", support.words(topic:records()))
  end)

  it("keeps key.expiry through apply --reset and a copy", function()
    commands.write('return { t = { cleanup_policy = "compact" } }', "topics.lua")
    assert.equal(0, select(3, command("apply", "topics.lua", "--reset")))
    assert.is_true(topic:config()["key.expiry"])
    assert.equal(0, select(3, scripts.sediment(directory, "copy", "store", "t", "copy")))
    local copy = support.open(directory .. "/copy")
    assert.is_true(copy:topic("t"):config()["key.expiry"])
    assert.equal(24 * HOUR, copy:table("t"):ttl "later")
  end)
end)
