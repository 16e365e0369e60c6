-- store.max.bytes deletes the oldest records and about the excess, whatever the segments and the
-- other files of the store are like. Its dry run agrees.
local core = require "sediment.core"
local disk = require "disk"
local maintenance = require "sediment.admin.forecast.maintenance"
local scripts = require "scripts"
local support = require "support"

local MB = 1000000
local VALUE = ("x"):rep(MB / 10)

local function fill(topic, count)
  for i = 1, count do
    support.now = support.now + 1
    assert(topic:append("k" .. i, VALUE))
  end
  return topic
end

local function enrolled(store, name, count, config)
  config = config or {}
  config.retention_bytes = "10GB"
  return fill(assert(store:topic(name, config)), count)
end

local function set_excess(store, bytes)
  assert(store:set_defaults { store_max_bytes = "1000GB" } and store:maintain())
  assert(store:set_defaults { store_max_bytes = core.limit_plan(store).used - bytes })
end

local function deleted_from(store)
  local count = 0
  for _, name in ipairs(assert(store:topics())) do
    count = count + assert(store:topic(name)):earliest()
  end
  return count
end

--- Returns the number of records deleted, and whether the limit was reached.
local function maintain(store)
  local rows, failure = maintenance.plan(store)
  local planned, before = 0, deleted_from(store)
  for _, row in ipairs(rows) do planned = planned + row.limit_records end
  local report, plan = assert(store:maintain()), core.limit_plan(store)
  assert.equal(planned, deleted_from(store) - before)
  assert.equal(failure == nil, report.failed == 0)
  assert.equal(failure == nil, plan.used <= plan.limit)
  return planned, failure == nil
end

local function assert_between(least, most, value)
  assert(least <= value and value <= most, ("%s is not in %s..%s"):format(value, least, most))
end

describe("what store.max.bytes deletes", function()
  after_each(support.cleanup)

  for name, config in pairs { derived = {}, set = { segment_bytes = "1GB" } } do
    it("is only the front of a large segment whose size is " .. name, function()
      local store = support.open()
      local topic = enrolled(store, "t", 120, config)
      set_excess(store, MB / 2)
      assert_between(5, 16, maintain(store))
      assert.equal(0, (maintain(store)))
      set_excess(store, 5 * MB)
      assert_between(50, 62, maintain(store))
      assert.equal(120 - topic:earliest(), #support.contents(topic))
      assert.equal(120, topic:append("k", "next"))
    end)
  end

  it("is the old segment of an idle topic before new records", function()
    local store = support.open()
    local old = enrolled(store, "old", 60)
    assert(store:set_defaults { store_max_bytes = "50MB" })
    local new = enrolled(store, "new", 30)
    set_excess(store, 6.5 * MB)
    assert.is_true(select(2, maintain(store)))
    assert.equal(60, old:earliest())
    assert_between(1, 11, new:earliest())
  end)

  it("ends within a large segment where a group or a script holds records", function()
    local store = support.open()
    assert(store:policy("hold", 'return { segment = function() return "keep" end }'))
    local held = enrolled(store, "held", 40, { policy_script = "hold" })
    local named = enrolled(store, "named", 60, { retention_groups = { "g" } })
    local consumer = assert(store:consumer { group = "g", topics = { "named" } })
    assert(consumer:commit { named = { [0] = 30 } } and consumer:close())
    set_excess(store, 5 * MB)
    assert.is_false(select(2, maintain(store)))
    assert.equal(0, held:earliest())
    assert_between(19, 30, named:earliest())
  end)

  it("includes the oldest active segments only if that reaches the limit", function()
    local store = support.open()
    local topics = {}
    for i = 1, 4 do topics[i] = enrolled(store, "t" .. i, 5) end
    set_excess(store, 2.5 * MB)
    assert.same({ 0, false }, { maintain(store) })
    set_excess(store, 0.7 * MB)
    assert.same({ 10, true }, { maintain(store) })
    assert.same({ 5, 5 }, { topics[1]:earliest(), topics[2]:earliest() })
  end)

  it("does not depend on one wrong file time", function()
    local path, store = support.begin()
    local config = { segment_bytes = #VALUE + 1000 }
    enrolled(store, "old", 6, config)
    enrolled(store, "new", 6, config)
    set_excess(store, 2.5 * #VALUE)
    assert(store:close())
    disk.run(("touch -d 2100-01-01 '%s/old-0/%s'"):format(path, disk.log(0)))
    store = support.open(path)
    assert(store:maintain())
    assert.equal(0, store:topic("new"):earliest())
    assert.is_true(store:topic("old"):earliest() > 0)
  end)

  it("is the same in a copy that has lost its file times", function()
    support.now = 1700000000000
    local path, store = support.begin()
    for _ = 1, 6 do
      support.now = support.now + 86400000
      for _, name in ipairs { "a", "b" } do enrolled(store, name, 1, { segment_bytes = 101000 }) end
    end
    set_excess(store, 3.5 * #VALUE)
    assert(store:close())
    local copy = support.path()
    disk.run(("cp -r '%s' '%s'"):format(path, copy))
    store = support.open(copy)
    assert(store:maintain())
    assert.same({ 2, 2 }, { store:topic("a"):earliest(), store:topic("b"):earliest() })
  end)

  it("is nothing while a table has replaced values", function()
    local store = support.open()
    local topic, kv = enrolled(store, "t", 30), assert(store:kv "c")
    set_excess(store, -2 * MB)
    for _ = 1, 50 do assert(kv:put("k", VALUE)) end
    assert.same({ 0, true }, { maintain(store) })
    for _ = 1, 50 do assert(kv:put("k", VALUE)) end
    support.now = support.now + 600000
    core.retain_if_overdue(fill(topic, 1)) -- As in background work, no cleaner has run before.
    assert.equal(0, topic:earliest())
    assert.is_true(core.limit_plan(store).is_reachable)
  end)

  it("is nothing for the journal", function()
    local store = support.open()
    enrolled(store, "t", 30)
    local a, b = assert(store:kv "a"), assert(store:kv "b")
    local function write(tx)
      tx:put(a, "k", VALUE:sub(1, 50000))
      tx:put(b, "k", "1")
    end
    assert(store:transaction(write))
    set_excess(store, -1.2 * MB)
    for _ = 1, 18 do assert(store:transaction(write)) end
    assert.same({ 0, true }, { maintain(store) })
  end)

  it("takes into account that a table loses those records too", function()
    local store = support.open()
    local topic = enrolled(store, "t", 60, { segment_bytes = MB / 2 })
    assert(store:table("t", { shared = true })):close()
    set_excess(store, 4 * MB)
    assert(store:maintain() and store:maintain())
    assert_between(16, 28, topic:earliest())
  end)
end)

describe("a topic that store.max.bytes may delete from", function()
  after_each(support.cleanup)

  it("has the limit in the lag's share of retention, and in explain", function()
    local store = support.open()
    local topic = enrolled(store, "t", 10)
    local named = enrolled(store, "named", 10, { retention_groups = { "g" } })
    local consumer = assert(store:consumer { group = "g", topics = { "t", "named" } })
    assert(consumer:commit { t = { [0] = 1 }, named = { [0] = 1 } } and consumer:close())
    set_excess(store, -1000)
    local function ratio(name)
      local pattern = 'retention_used_ratio{[^}]*topic="' .. name .. '"[^}]*} (%S+)'
      return tonumber(assert(store:metrics()):match(pattern))
    end
    assert_between(0.89, 0.9, ratio "t")
    assert_between(0, 0.01, ratio "named")
    local run = topic:explain().partitions[1].runs[1]
    assert.matches("store.max.bytes", run.reason)
    assert.matches("size limit", run.when)
    assert(named:alter { retention_bytes = -1 })
    assert.not_matches("store.max.bytes", named:explain().partitions[1].runs[1].reason)
  end)
end)

describe("a writer without background work", function()
  after_each(support.cleanup)

  local function megabytes_in(path)
    return tonumber((scripts.shell(("cat '%s'/t-0/*.log* | wc -c"):format(path)))) / MB
  end

  it("can keep retention.bytes after each roll", function()
    local path, store = support.begin()
    local topic = assert(store:topic("t", { retention_bytes = "2MB" }))
    for _ = 1, 100 do core.retain_if_rolled(fill(topic, 1)) end
    assert_between(2, 5.2, megabytes_in(path))
  end)

  it("leaves no pile of deleted files after an overdue retention", function()
    local path, store = support.begin()
    local topic = assert(store:topic("t", { retention_bytes = "2MB" }))
    assert(store:maintain())
    support.now = support.now + 600000
    core.retain_if_overdue(fill(topic, 100))
    assert_between(2, 3.2, megabytes_in(path))
  end)
end)

describe("a segment from before retention.bytes was lowered", function()
  after_each(support.cleanup)

  it("is deleted only when newer records fill the retention", function()
    local store = support.open()
    local topic = enrolled(store, "t", 60)
    assert(topic:alter { retention_bytes = "2MB" })
    assert(fill(topic, 19) and store:maintain())
    assert.equal(0, topic:earliest())
    assert(fill(topic, 1) and store:maintain())
    assert.equal(60, topic:earliest())
  end)
end)
