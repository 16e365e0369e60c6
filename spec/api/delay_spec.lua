-- The append option delay. spec/contract/append.lua has what clusters share with local stores.
local commands = require "commands"
local core = require "sediment.core"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local HOUR = 3600000

-- For each record, the time from `start` until it is due, in whole units; false without a header.
local function delays(topic, start, unit)
  local list = {}
  for i, record in ipairs(support.collect(topic:records())) do
    list[i] = false
    for _, header in ipairs(record.headers or {}) do
      if header[1] == "sediment.due" then
        list[i] = math.floor((tonumber(header[2]) - start) / unit)
      end
    end
  end
  return list
end

describe("the option delay", function()
  after_each(support.cleanup)

  it("takes durations, and 0 or false for none", function()
    local topic = support.topic {}
    local config = topic:describe()
    for _, delay in ipairs { "1ms", "0.2ms", "250ms", "1m 30s", 0, "0s", false } do
      assert(topic:append(nil, "v", { delay = delay }))
    end
    assert.same({ 1, 1, 250, 90000, false, false, false }, delays(topic, support.now, 1))
    assert.same(config, topic:describe())
  end)

  it("rejects other values, as core.delay_ms does", function()
    local topic = support.topic {}
    for _, bad in ipairs { -1, -0.5, 0 / 0, math.huge, 2 ^ 60, "-1", "-1s", "soon", "", true } do
      local ms, problem = core.delay_ms(bad)
      assert.is_nil(ms)
      for _, raised in ipairs {
        support.raised(topic.append, topic, "k", "v", { delay = bad }),
        support.raised(topic.append_batch, topic, { { delay = bad } }),
        support.raised(topic.append_batch, topic, { {} }, { delay = bad }),
      } do
        assert.matches("delay: " .. problem, raised, 1, true)
      end
    end
    assert.equal(0, topic:latest())
    assert.same({ 0, 0, 300000 },
      { core.duration_ms(0), core.duration_ms "0s", core.duration_ms "5m" })
    assert.is_nil((core.duration_ms(false)))
    assert.is_nil((core.duration_ms(nil)))
  end)

  it("is an option of a table's put, but not of its delete", function()
    local _, store = commands.begin()
    assert(store:topic("view", { cleanup_policy = "compact" }))
    for _, shared in ipairs { false, true } do
      local state = assert(store:table("view", { shared = shared }))
      assert.matches("unknown option 'delay'",
        support.raised(state.delete, state, "k", { delay = "1ms" }))
      local offset = assert(state:put("k", "v", { delay = { time = 1800000000000 } }))
      assert.same({ { "sediment.due", "1800000000000" } },
        support.contents(store:topic "view", 0)[offset + 1].headers)
    end
  end)

  it("works in an exactly-once job", function()
    local _, store = commands.begin()
    local out, start = assert(store:topic("out", {})), sediment.now()
    commands.fill(1)
    commands.write [[local store, out
      return { topics = { "t" }, exactly_once = true,
        init = function(_, given) store, out = given, given:topic "out" end,
        on_record = function()
          assert(not pcall(out.append, out, nil, "v", { delay = -1 }))
          assert(out:append(nil, nil, { delay = "1h" }))
          assert(out:append_async("k", "v", { delay = "2h", ttl = "9h", headers = { h = 1 } }))
          assert(out:append_batch({ {}, { delay = "4h" }, { delay = false } }, { delay = "3h" }))
          assert(store:transaction(function(tx) tx:append(out, nil, "v", { delay = "5h" }) end))
        end }]]
    support.succeeded(commands.run "-q")
    assert.same({ 1, 2, 3, 4, false, 5 }, delays(out, start, HOUR))
  end)

  it("is --delay in each input format of produce", function()
    local directory, store = commands.begin()
    local out, start = assert(store:topic("out", {})), sediment.now()
    local function produce(name, text, ...)
      commands.write(text, name)
      return scripts.sediment(directory, "produce", "--store", "store", "out", name, "-q", ...)
    end
    assert.same({ "", "", 0 }, { produce("lines", "a\nb\n", "--delay", "1h") })
    support.succeeded(produce("lines", "a:\n", "-K:", "-Z", "--delay", "2h"))
    support.succeeded(produce("a.csv", "k,v\nc,3\n", "-k", "k", "--delay", "3h", "--ttl", "9h"))
    support.succeeded(produce("a.json", '{"a":1}', "--delay", "4h"))
    assert.same({ "", "", 0 }, { produce("lines", "a\n", "--delay", "0") })
    local _, stderr, status = produce("lines", "a\n", "--delay", "soon")
    assert.matches("--delay 'soon': a duration", stderr, 1, true)
    assert.not_equal(0, status)
    assert.same({ 1, 1, 2, 3, 4, false }, delays(out, start, HOUR))
  end)
end)
