-- retention.groups in explain, plan, the metrics and the commands.
local fixture = require "tiering.fixture"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local DAY = 86400000
local path, store, topic

local function begin(config)
  config.retention_groups = config.retention_groups or "a,b"
  path, store, topic = support.begin(config)
end

local function fill(segments)
  for _ = 1, segments do
    for i = 1, 10 do assert(topic:append("k" .. i, ("x"):rep(100))) end
    assert(topic:roll())
  end
  support.now = support.now + 1
end

local function commit(group, offset)
  local consumer = assert(store:consumer { group = group, topics = { "t" } })
  assert(consumer:commit { t = { [0] = offset } })
  consumer:close()
end

local function command(...)
  local words = { ... }
  words[#words + 1] = "--store=" .. path
  local stdout, stderr, status = scripts.sediment(".", (table.unpack or unpack)(words))
  assert.equal(0, status, stderr)
  return (stdout:gsub("%s+", " ")), stderr
end

local function runs(options)
  local words = {}
  for i, run in ipairs(assert(topic:explain(options)).partitions[1].runs) do
    words[i] = ("%s %d-%d %s %s"):format(run.action, run.from, run.to, run.rule,
      table.concat(run.groups or { "-" }, ","))
  end
  return words
end

describe("retention.groups", function()
  after_each(fixture.cleanup)

  it("explain names the groups that hold each segment, also after a restart", function()
    begin { retention_ms = 0 }
    fill(3)
    commit("a", 25)
    commit("b", 10)
    assert.same({ "delete 0-10 retention_time -", "delete 10-20 retention_groups b",
      "delete 20-30 retention_groups a,b" }, runs())
    assert(store:close())
    local text = command("explain", "t")
    assert.matches("retained until read by group 'b' why", text, 1, true)
    assert.matches("Group 'a' has committed offset 25; group 'b' has committed offset 10", text)
    text = command("explain", "t", "--set", "retention.groups=c")
    assert.matches("offsets 0%-29 .* Group 'c' has no commit", text)
  end)

  it("explain names the groups that hold a tombstone", function()
    begin { cleanup_policy = "compact" }
    topic:append("x", nil)
    topic:append("y", nil)
    commit("a", 2)
    commit("b", 2)
    assert(topic:roll() and topic:compact { force = true })
    commit("b", 1)
    assert.same({ "purge 0-1 delete_horizon -", "purge 1-2 retention_groups b" }, runs())
    assert.same({ "purge 0-1 delete_horizon -" }, runs { key = "x" })
    assert.same({ "purge 1-2 retention_groups b" }, runs { key = "y" })
  end)

  it("explain and maintain say what retention.bytes takes", function()
    begin { retention_bytes = 2000, retention_ms = "7d" }
    fill(3)
    commit("a", 30)
    assert.same({ "delete 0-10 retention_size b", "delete 10-30 retention_groups b" }, runs())
    assert.same({ { group = "b", records = 10 } }, topic:explain { set = {} }.loss.groups)
    assert.matches("unread by group 'b' are lost", (command("explain", "t")))
    assert.matches("t-0: group 'b' lost 10 unread records", select(2, command "maintain"), 1, true)
    assert.matches("has deleted 10 records that a named group", (command("explain", "t")))
  end)

  it("plan and the metrics count only on the cap", function()
    begin { retention_ms = "1d" }
    fill(3)
    commit("a", 1)
    support.now = support.now + 2 * DAY
    local text = command "plan"
    assert.matches("No size cap: t %(.* waits for groups 'a', 'b'%)", text)
    assert.not_matches("Lag near retention", text)
    assert.not_matches("retention_used_ratio", store:metrics())
    assert.matches('group_lag{group="b",topic="t",partition="0"} 30', store:metrics(), 1, true)
    assert(topic:alter { retention_bytes = 3500 })
    text = command "plan"
    assert.not_matches("No size cap: t ", text)
    assert.matches("Lag near retention: group 'b' on t-0", text, 1, true)
  end)

  it("erase says what it takes, and who holds the tombstone", function()
    begin { cleanup_policy = "compact", retention_groups = "a" }
    topic:append("x", "secret")
    local text = command("erase", "t", "x")
    assert.matches("t-0: group 'a' lost 1 unread record", text, 1, true)
    assert.matches("until group 'a' has read it", text)
  end)

  it("warns before a group is removed", function()
    begin {}
    fill(1)
    local stdout, stderr = command("topics", "t", "--set", "retention.groups=a")
    assert.matches("no longer waits for group 'b'", stdout .. stderr)
  end)

  it("is not copied, nor is the retention that relies on it", function()
    begin { retention_ms = 0 }
    fill(1)
    local target = support.path()
    support.succeeded(scripts.sediment(".", "copy", path, "t", target))
    local config = support.open(target):topic("t"):config()
    assert.same({ "", -1 }, { config["retention.groups"], config["retention.ms"] })
  end)

  it("waits for a mirror", function()
    begin { retention_ms = 0, retention_groups = "web-1" }
    fill(2)
    assert.equal(0, topic:retain().segments)
    local target = support.path()
    support.succeeded(scripts.sediment(".", "copy", "--source-id", "web-1", path, "t", target))
    fill(1)
    assert.same({ 2, 20 }, { topic:retain().segments, topic:earliest() })
  end)

  it("is rejected for a cluster", function()
    local read = require("sediment.kafka.configs").read
    assert.matches("cluster's retention does not wait",
      support.raised(read, { retention_groups = "a" }))
  end)

  it("holds remote segments, but not their local copies", function()
    local f = fixture.new { retention_ms = "1s", retention_groups = "a" }:fill(3)
    store = f.store
    support.now = support.now + DAY
    assert.equal("remote remote remote local", f:maintain():tiers())
    assert.equal(3, #f:keys "log$")
    commit("a", 15)
    assert.equal("remote remote local", f:maintain():tiers())
    assert.equal("10-29", fixture.offsets(f.topic))
    assert(f.topic:alter { retention_bytes = 0 })
    assert.equal(15, store:maintain().lost[1].records)
  end)

  it("delete_records reports the loss when it yields", function()
    if server.missing then return pending(server.missing) end
    begin { retention_groups = "a" }
    fill(1)
    local nginx = server.start { workers = 1, init_worker = ([[
      local topic = assert(require("resty.sediment").open %q):topic "t"
      ngx.timer.at(0, function()
        local start, lost = topic:delete_records(4)
        topic:append("result", start .. " " .. (lost and lost[1].records or "none"))
      end)]]):format(path) }
    topic:wait(10, 60000)
    nginx:stop()
    assert.equal("result=4 4", support.words(topic:records { from = 10 }))
  end)
end)
