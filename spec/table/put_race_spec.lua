-- The short put looks its key up before and after it appends. A suspended holder of the append
-- lock keeps it between the two lookups, while this process writes the key to another partition.
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"
local suspended = require "suspended"

local WRITER = [[
  local path = ...
  local store = assert(require("sediment").open(path, { background = false }))
  local kv = assert(store:kv "t")
  local function say(word) print(word) io.stdout:flush() end
  assert(kv:put("hot", "x"))
  say "open"
  repeat until io.open(path .. "/../go") or os.clock() > 60
  kv:get "hot"
  say "putting"
  assert(kv:put("a", "last"))
  say(kv:get "a")
]]

local function is_asleep(pid)
  return disk.read("/proc/" .. pid .. "/stat"):match "%) (%a)" == "S"
end

describe("a put on several partitions", function()
  local holder

  after_each(function()
    if holder then holder.kill() end
    support.cleanup()
  end)

  local function race()
    local path = support.path()
    local store = support.open(path, { clock = sediment.now })
    local topic = assert(store:topic("t", { cleanup_policy = "compact", partitions = 2 }))
    assert.equal(0, select(2, topic:append("hot", "x")))
    assert.equal(0, select(2, topic:append("a", "first")))
    local kv = assert(store:kv "t")
    local writer, pid = support.launch(path .. "/../writer.lua", WRITER, path)
    assert.equal("open", writer:read "*l")

    holder = suspended.in_append(path)
    disk.write(path .. "/../go", "")
    assert.equal("putting", writer:read "*l")
    repeat until is_asleep(pid)
    local later = sediment.now() + 60000
    assert(topic:append("a", "elsewhere", { partition = 1, timestamp = later }))
    assert.equal("elsewhere", kv:get "a")
    holder.kill()

    assert.equal("last", writer:read "*l")
    assert.equal("last", kv:get "a")
    assert.equal("last", assert(store:table "t"):get "a")
  end

  -- About half of the killed holders leave a record, which sends the put to the general path.
  for round = 1, 6 do
    it("supersedes a record that went elsewhere while it appended, round " .. round, race)
  end
end)
