-- Compaction and policy scripts remove nothing that a group of retention.groups needs.
local support = require "support"

local HOUR = 3600000
local LAST_TWO = 'return { key = function() return "keep", 2 end }'

describe("compaction under retention.groups", function()
  local store

  before_each(function() store = support.open() end)
  after_each(support.cleanup)

  local function write(topic, count, p)
    for i = 1, count do assert(topic:append("k", tostring(i), { partition = p })) end
    assert(topic:roll(p))
  end

  local function left(topic, p)
    assert(topic:compact { force = true })
    local count = 0
    for _ in topic:records { partition = p or 0 } do count = count + 1 end
    return count
  end

  local function commit(group, offset)
    local consumer = assert(store:consumer { group = group, topics = { "t" } })
    assert(consumer:commit { t = { [0] = offset } })
    consumer:close()
  end

  local function table_topic(config)
    assert(store:kv "t")
    local topic = assert(store:topic "t")
    if config then assert(topic:alter(config)) end
    return topic
  end

  local function waiting_run(topic)
    for _, run in ipairs(assert(topic:explain()).partitions[1].runs) do
      if run.action == "compact" and run.rule == "retention_groups" then return run end
    end
  end

  it("waits for the group, which explain and the metrics name", function()
    local topic = assert(store:topic("t", { cleanup_policy = "compact", retention_groups = "g" }))
    write(topic, 3)
    write(topic, 3)
    assert.equal(6, left(topic))
    commit("g", 4)
    assert.equal(4, left(topic))
    assert.same({ "g" }, waiting_run(topic).groups)
    assert.matches('held_records{group="g",topic="t",partition="0"} 2', store:metrics(), 1, true)
    commit("g", 6)
    assert.equal(1, left(topic))
    assert.is_nil(waiting_run(topic))
  end)

  it("lets a table shrink while a reader is stopped", function()
    local topic = table_topic { retention_groups = "mirror" }
    write(topic, 5)
    assert.is_nil(waiting_run(topic))
    assert.not_matches("held_records", store:metrics())
    assert.equal(1, left(topic))
  end)

  it("stops a table's script at the group's commit", function()
    assert(store:policy("two", LAST_TWO))
    local topic = table_topic { retention_groups = "g", policy_script = "two" }
    write(topic, 10)
    assert.equal(10, left(topic))
    commit("g", 6)
    assert.equal(6, left(topic))
  end)

  it("keeps every task of a queue on a table, and names only the queue", function()
    local topic = table_topic { retention_groups = "mirror" }
    assert(store:queue("t", { group = "w" })):close()
    write(topic, 5)
    support.now = support.now + 2 * HOUR
    assert.equal(5, left(topic))
    assert.same({ "w" }, waiting_run(topic).groups)
    local queue, done = assert(store:queue("t", { group = "w" })), 0
    queue:work(function() done = done + 1 end, { timeout_ms = 0 })
    assert(queue:close())
    assert.same({ 5, 1 }, { done, left(topic) })
  end)

  it("keeps the tasks in a partition that the queue has not committed to", function()
    local topic = table_topic()
    assert(store:queue("t", { group = "w" })):close()
    assert(topic:alter { partitions = 2 })
    write(topic, 5, 1)
    assert.equal(5, left(topic, 1))
  end)

  it("follows a queue's `latest` as soon as that changes", function()
    local topic = table_topic()
    assert(store:queue("t", { group = "w", latest = true })):close()
    write(topic, 5)
    assert.equal(1, left(topic))
    assert(store:queue("t", { group = "w", latest = false }))
    write(topic, 5)
    assert.equal(6, left(topic))
    assert(store:queue("t", { group = "w", latest = true }))
    assert.equal(1, left(topic))
  end)
end)
