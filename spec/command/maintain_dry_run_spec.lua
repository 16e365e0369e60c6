-- sediment maintain --dry-run
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("maintain --dry-run", function()
  local directory, store

  before_each(function()
    directory = scripts.directory()
    store = assert(require("sediment").open(directory .. "/s", { background = false }))
  end)

  after_each(function()
    store:close()
    scripts.remove(directory)
    support.cleanup()
  end)

  local function run(...) return scripts.sediment(directory, "maintain", "--store", "s", ...) end

  local function fill()
    local sessions = assert(store:kv "sessions")
    local visits = assert(store:topic("visits", { retention_ms = "1d" }))
    local prices = assert(store:topic("prices", { cleanup_policy = "compact", segment_ms = "1d" }))
    for i = 1, 3 do
      assert(sessions:put("s" .. i, "x", { ttl = "1h" }))
      assert(visits:append(nil, "v") and prices:append("tea", tostring(i)))
    end
    local consumer = assert(store:consumer { group = "g", topics = { "visits", "prices" } })
    assert(consumer:commit { visits = { [0] = 1 }, prices = { [0] = 1 } })
    consumer:close()
  end

  it("lists deletions and their readers beside a program that has the store open", function()
    fill()
    assert.equal("Maintenance would delete nothing.\n", (run "--dry-run"))
    local output = run("--dry-run", "--at", "+2d")
    for _, line in ipairs {
      "prices: compaction would remove 2 records\nprices: group 'g' has not read 1 of those\n",
      "sessions: 3 expired keys would be deleted\n",
      "visits: retention would delete 3 records",
      "by retention.ms\nvisits: group 'g' would lose 2 unread records\n",
    } do
      assert.matches(line, output, 1, true)
    end
    assert.matches('"compacted_records":2', (run("--dry-run", "--at", "+2d", "--json")), 1, true)
  end)

  it("changes no file", function()
    fill()
    assert(store:close())
    local before = disk.fingerprint(directory .. "/s")
    assert.matches("visits", (run("--dry-run", "--at", "+2d")))
    assert.same(before, disk.fingerprint(directory .. "/s"))
  end)

  it("fails if a script would", function()
    assert(store:policy("p", "return { key = function() error 'broken' end }"))
    assert(assert(store:topic("t", { policy_script = "p" })):append("k", "v"))
    local output, _, status = run "--dry-run"
    assert.matches("t: maintenance would fail: .*broken", output)
    assert.equal(1, status)
  end)

  it("spares the young active segment of a closed store, as the key pass does", function()
    assert(store:policy("p", 'return { key = function() return "delete" end }'))
    local topic = assert(store:topic("t", { policy_script = "p", min_compaction_lag_ms = "1d" }))
    assert(topic:append("k", "v") and store:close())
    assert.equal("Maintenance would delete nothing.\n", (run "--dry-run"))
    assert.matches("would remove 1 record", (run("--dry-run", "--at", "+2d")))
  end)

  it("rejects --at without it", function()
    assert.equal(2, (select(3, run("--at", "+1d"))))
  end)
end)
