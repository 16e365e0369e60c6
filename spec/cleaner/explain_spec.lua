local disk = require "disk"
local support = require "support"

local HOUR, DAY = 3600000, 86400000

describe("topic:explain", function()
  after_each(support.cleanup)

  -- Each run as its rule and the time until its deadline.
  local function summary(topic, options)
    local list, runs = {}, assert(topic:explain(options)).partitions[1].runs
    for i, run in ipairs(runs) do
      assert.is_nil((run.reason .. run.advice):match "<[%w._]+>")
      list[i] = run.rule .. (run.not_after and (" %.0f"):format(run.not_after - support.now) or "")
    end
    return table.concat(list, ", "), runs
  end

  local function segment(topic, ...)
    assert(topic:append(...))
    assert(topic:roll())
  end

  it("names the active segment that keeps three weeks in a one-day topic", function()
    local topic = support.topic { retention_ms = "1d", segment_ms = "30d" }
    for day = 21, 0, -1 do
      topic:append("k", "v", { timestamp = support.now - day * DAY })
    end
    local rules, runs = summary(topic)
    assert.same({ "active_segment 86400001", "segment.ms" }, { rules, runs[1].setting })
  end)

  it("names a future timestamp, and the segments that it blocks", function()
    local topic = support.topic { retention_ms = 10 }
    segment(topic, "k", "v", { timestamp = support.now + HOUR })
    segment(topic, "k", "v")
    assert.equal("future_timestamp 3600011, older_segment 3600011", (summary(topic)))
  end)

  it("predicts the effect of its advice on a future timestamp", function()
    local topic = support.topic { retention_ms = 10, message_timestamp_after_max_ms = "400d" }
    segment(topic, "k", "v", { timestamp = support.now + 300 * DAY })
    local set = { message_timestamp_after_max_ms = "1h" }
    assert.equal("future_timestamp 11", (summary(topic, { set = set })))
    assert(topic:alter(set))
    assert.equal(1, topic:retain({ now = support.now + 11 }).segments)
  end)

  it("sees through a wrong clock without write access", function()
    local path, store, topic = support.begin { retention_ms = 10 }
    support.now = support.now + 300 * DAY
    topic:append("k", "v")
    support.now = support.now - 300 * DAY
    segment(topic, "k", "v")
    local function first_reason()
      return summary(support.open(path, { readonly = true }):topic "t"):match "[^,]*"
    end
    store:close()
    assert.equal(("future_timestamp %d"):format(300 * DAY + 11), first_reason())
    store = support.open(path)
    for _ = 1, 12 do
      support.now = support.now + 5
      segment(store:topic "t", "k", "v")
    end
    store:close()
    assert.equal("retention_time 0", first_reason())
  end)

  it("follows a key through lag, dirty ratio and delete horizon", function()
    local topic = support.topic { cleanup_policy = "compact", min_compaction_lag_ms = 50 }
    segment(topic, 7, ("v"):rep(999))
    assert.equal("compaction_lag 50", (summary(topic)))
    assert(topic:alter { min_compaction_lag_ms = 0 } and topic:compact())
    assert.equal("latest_value", (summary(topic, { key = 7 })))
    segment(topic, 7, nil)
    assert.equal("dirty_ratio 604800001, delete_horizon 691200001", (summary(topic, { key = 7 })))
    topic:compact { force = true }
    assert.equal("delete_horizon 86400000", (summary(topic, { key = 7 })))
    assert.same({}, topic:explain({ key = "other" }).partitions)
  end)

  it("does not say that a segment of tombstones is retained for its values", function()
    local topic = support.topic { cleanup_policy = "compact" }
    assert(topic:append("k", nil) and topic:roll() and topic:compact())
    assert.equal("delete_horizon 86400000", (summary(topic)))
    assert(topic:append("other", "v") and topic:roll() and topic:compact { force = true })
    assert.equal("latest_value, delete_horizon 86400000", (summary(topic)))
  end)

  it("estimates a deletion that follows a compaction", function()
    local topic = support.topic { cleanup_policy = "compact,delete", retention_ms = "1d" }
    segment(topic, "k", "v", { timestamp = support.now - HOUR })
    local _, runs = summary(topic, { key = "k" })
    assert.equal(support.now + 23 * HOUR + 1, runs[1].estimate)
    assert.matches("removed by .*%(in 23h%)", runs[1].when)
  end)

  it("names an open transaction", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    assert(store:import("t", (support.kafka_directory "transactions")))
    assert.matches("open_transaction$", (summary(topic)))
  end)

  it("asks the policy script when its hold ends, and reports its errors", function()
    local store = support.open()
    store:policy("p", 'return { segment = function(s) if s.age < 777 then return "keep" end end }')
    local topic = store:topic("t", { retention_ms = 1, policy_script = "p" })
    segment(topic, "k", "v")
    assert.equal("policy_script 777", (summary(topic)))
    store:policy("p", 'return { segment = function() error "oops" end }')
    local rules, runs = summary(topic)
    assert.same({ "retention_failed", "oops" }, { rules, runs[1].reason:match "oops" })
  end)

  it("finds the corruption that stops the cleaner", function()
    local path, _, topic = support.begin { cleanup_policy = "compact" }
    segment(topic, "k", "value")
    local file = path .. "/t-0/" .. disk.log(0)
    support.damaged()
    disk.write(file, (disk.read(file):gsub("value", "VALUE")))
    assert.equal("cleaner_failed", (summary(topic)))
  end)

  it("says whether another process runs maintenance", function()
    local path, _, topic = support.begin {}
    assert.matches("No process", topic:explain().maintenance.warning)
    local pipe = support.start(
      path,
      [[
      local store = require("sediment").open(arg[1], { options = { linger_ms = 20 } })
      store:topic("t"):wait(0, 30000)]]
    )
    local deadline = os.time() + 30
    while not topic:explain().maintenance.running and os.time() < deadline do
      topic:wait(0, 10)
    end
    assert.is_nil(topic:explain().maintenance.warning)
    topic:append("k", "v")
    pipe:read "*a"
    assert.is_false(topic:explain().maintenance.running)
  end)

  it("shows what a config would delete, without applying it", function()
    local topic, store = support.topic {}
    for day = 4, 0, -1 do
      segment(topic, "k", "v", { timestamp = support.now - day * DAY })
    end
    for group, offset in pairs { slow = 1, fast = 3 } do
      assert(store:consumer({ group = group, topics = { "t" } }):commit { t = { [0] = offset } })
    end
    local loss = topic:explain({ set = { retention_ms = "1d" } }).loss
    assert.same({ { group = "slow", records = 2 } }, loss.groups)
    assert.same(loss, topic:explain({ key = "absent", set = { retention_ms = "1d" } }).loss)
    local _, runs = summary(topic, { set = { retention_ms = "1d" } })
    assert.matches("^Apply the settings", runs[1].advice)
    assert.equal(0, topic:retain().segments)
    topic:alter { retention_ms = "1d" }
    assert.same({ segments = loss.segments, bytes = loss.bytes }, topic:retain())
  end)

  it("rejects bad arguments", function()
    local topic = support.topic {}
    assert.matches("unknown option", support.raised(topic.explain, topic, { keys = "k" }))
    assert.matches("nope", support.raised(topic.explain, topic, { set = { nope = 1 } }))
    assert.equal("unknown_partition", select(3, topic:explain { partition = 1 }))
    assert.equal("unknown_partition", select(3, topic:explain { partition = 1, key = "k" }))
  end)
end)
