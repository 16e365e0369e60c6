local disk = require "disk"
local sandbox = require "deployment.sandbox"
local support = require "support"

local DAY = 86400000

describe("retention and compaction", function()
  local box
  before_each(function() box = sandbox.new() end)
  after_each(support.cleanup)

  local function run_on(day, program)
    local start = "day = %d now = now + day * 86400000 store = open { background = true } "
    assert.equal("", box:lua(start:format(day) .. program))
  end

  local function contents(name)
    return box:lua("print(values(open { readonly = true }:topic '" .. name .. "'))")
  end

  local JOB = [[
    store:topic("t", { retention_ms = "1d" }):append("k", day)
    store:topic("c", { cleanup_policy = "compact", max_compaction_lag_ms = "1h" }):append("k", day)
  ]]

  for _, ending in ipairs { "store:close()", "os.exit()", "return" } do
    it("happen when every process is short and ends with " .. ending, function()
      for day = 0, 30, 10 do run_on(day, JOB .. ending) end
      assert.equal("30", contents "t")
      assert.equal("20 30", contents "c")
    end)
  end

  it("wait until the program has set its configs", function()
    run_on(0, JOB)
    run_on(10, "store:topic 't':wait(9, 600) store:topic('t', { retention_ms = -1 })")
    assert.equal("0", contents "t")
  end)

  it("do not run at close without background work, or before the check interval ends", function()
    run_on(0, "store:topic('t', { retention_ms = -1 }):append('k', 'old', { timestamp = 0 }) "
      .. "store:topic('t'):alter { retention_ms = 1 }")
    run_on(0, "store:close()")
    box:lua "now = now * 2 open():close()"
    assert.equal("old", contents "t")
  end)

  it("do not run at close before an upgraded store has seen its application", function()
    run_on(0, JOB)
    box:sh "rm store/sediment.control"
    for day = 10, 20, 10 do run_on(day, "store:topic 't'") end
    assert.equal("0", contents "t")
    for day = 30, 40, 10 do run_on(day, "store:topic 't':append('k', day)") end
    assert.equal("40", contents "t")
  end)

  it("move to another process when the elected one is frozen", function()
    local topic = support.open(box.path):topic("t", { retention_ms = "1d" })
    local function expires()
      local offset = topic:append("k", "v", { timestamp = 0 })
      for _ = 1, 3000 do
        if topic:earliest() > offset then return true end
        topic:wait(offset + 1, 10)
      end
    end
    topic:append("k", "v", { timestamp = 0 })
    local _, elected = support.launch(box.directory .. "/idle.lua", [[
      local options = { log_initial_task_delay_ms = 0, log_retention_check_interval_ms = "1d" }
      require "sediment".open(arg[1], { options = options }):topic "t":wait(99, 100000)
    ]], box.path)
    finally(function() disk.run("kill -9 " .. elected) end)
    while topic:earliest() == 0 do topic:wait(1, 10) end
    assert(topic:retain()) -- Waits for the other process to finish its only round.
    disk.run("kill -STOP " .. elected)
    local options = { log_initial_task_delay_ms = 0, log_retention_check_interval_ms = 1 }
    support.open(box.path, { background = true, options = options })
    assert.is_true(expires())
  end)

  for name, config in pairs {
    retention = { retention_ms = "2d" },
    ["append time"] = { retention_ms = "2d", message_timestamp_type = "LogAppendTime" },
    compaction = { cleanup_policy = "compact", max_compaction_lag_ms = "1d" },
    ["delayed compaction"] = { cleanup_policy = "compact", min_compaction_lag_ms = "1d" },
  } do
    it("continue after one append under a clock that is a year ahead: " .. name, function()
      config.segment_ms = "1h"
      local topic, store = support.topic(config)
      support.now = support.now + 365 * DAY
      topic:append("first", "v")
      support.now = support.now - 365 * DAY
      for day = 1, 20 do
        topic:append("k", day)
        support.now = support.now + DAY
        assert.equal(0, store:maintain().failed)
        if day == 1 then assert.equal("first=v k=1", support.words(topic:records())) end
      end
      assert(#support.contents(topic) <= 5, support.words(topic:records()))
    end)
  end

  it("delete nothing while the clock is far behind", function()
    local topic, store = support.topic { retention_ms = "2d" }
    topic:append("k", "v")
    for _, step in ipairs { -3650 * DAY, DAY, 3649 * DAY } do
      support.now = support.now + step
      store:maintain()
    end
    assert.equal("k=v", support.words(topic:records()))
  end)
end)
