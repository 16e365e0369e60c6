-- Agents: threads with a Lua state of their own, to which a program gives what it must not wait for. Without a cluster; with one, they are
-- in spec/kafka/nginx_spec.lua.
local support = require "support"

local there, core = pcall(require, "sediment.kafka.core")

if not there then
  describe("an agent", function() it("needs librdkafka", function() pending(tostring(core)) end) end)
  return
end

describe("an agent", function()
  local agent

  before_each(function() agent = assert(core.agent(package.path, package.cpath)) end)
  after_each(function()
    core.stop(agent, 1000)
    support.cleanup()
  end)

  local function answer(ticket)
    repeat until core.answered(ticket, 200)
    return core.answer(ticket)
  end

  local IN_ANY_CASE = nil                 -- no question, but what is to be done

  local function ask(...) return answer(assert(core.ask(agent, IN_ANY_CASE, ...))) end

  it("does one thing after the other, and says what came of each", function()
    local first = assert(core.ask(agent, IN_ANY_CASE, "begin", "kafka://127.0.0.1:1", { timeout_ms = 500 }))
    local second, third = assert(core.ask(agent, IN_ANY_CASE, "open")), assert(core.ask(agent, IN_ANY_CASE, "nonsense"))
    local ok, raised = answer(third)
    assert.is_false(ok)
    assert.matches("call", raised)
    local done, opened, message, code = answer(second)
    assert.same({ true, nil, "unavailable" }, { done, opened, code })
    assert.matches("127.0.0.1:1", message, 1, true)
    assert.same({ true, true }, { answer(first) })
    assert.equal(0, core.load(agent))
  end)

  it("is given, and gives, all that values can be", function()
    local deep = { 1, 2.5, "a\0b", [-1] = true, f = false, [2 ^ 53] = "", nested = { { { name = 1e300 } } } }
    assert(ask("begin", "kafka://[x", { options = deep }))
    local ok, raised = ask "open"
    assert.is_false(ok)
    assert.matches("bad argument #1 to 'open'", raised, 1, true)
  end)

  it("refuses what cannot be another state's", function()
    for _, value in ipairs { print, coroutine.create(print), io.stdout } do
      local ok, raised = pcall(core.ask, agent, IN_ANY_CASE, "begin", { value })
      assert.is_false(ok)
      assert.matches("^bad argument %(a %a+, where only nil, booleans, numbers, strings and tables", raised)
    end
    local round = {}
    round.round = round
    assert.matches("nested more than 16 deep", select(2, pcall(core.ask, agent, IN_ANY_CASE, "begin", round)))
    assert.same({ true, true }, { ask("begin", "kafka://127.0.0.1:1", {}) })
  end)

  it("has nobody wait for what is not asked for any more", function()
    for _ = 1, 100 do core.ask(agent, IN_ANY_CASE, "begin", "kafka://127.0.0.1:1", {}) end
    collectgarbage()
    collectgarbage()
    assert.same({ true, true }, { ask("begin", "kafka://127.0.0.1:1", {}) })
  end)

  it("gives each answer once", function()
    local ticket = core.ask(agent, IN_ANY_CASE, "begin", "kafka://127.0.0.1:1", {})
    answer(ticket)
    assert.matches("taken only once", select(2, pcall(core.answer, ticket)))
    assert.is_true(core.answered(ticket))
  end)

  it("is over when it was stopped, also for those who wait", function()
    core.ask(agent, IN_ANY_CASE, "begin", "kafka://127.0.0.1:1", { timeout_ms = 20000 })
    local opening, waiting = core.ask(agent, IN_ANY_CASE, "open"), core.ask(agent, IN_ANY_CASE, "open")
    core.stop(agent, 5000)
    for _, ticket in ipairs { opening, waiting } do
      local ok, raised = answer(ticket)   -- it had begun, and nobody is there: that is told at once
      assert.is_true(ok or raised:find "use after close" ~= nil, raised)
    end
    assert.matches("use after close", select(2, pcall(core.ask, agent, IN_ANY_CASE, "open")))
  end)

  -- An agent that does other things: `hold` works until the file is gone, `note` remembers.
  describe("that is busy", function()
    local disk = require "disk"
    local WORK = [[
      local noted = {}
      local tasks = {}
      function tasks.hold(file)
        local begun = assert(io.open(file .. ".begun", "w"))
        begun:close()
        repeat local there = io.open(file) if there then there:close() end until not there
        return "held"
      end
      function tasks.note(text) noted[#noted + 1] = text return #noted end
      function tasks.noted() return table.concat(noted, " ") end
      return function(task, ...) return tasks[task](...) end
    ]]
    local busy, file, holding

    before_each(function()
      local folder = support.foreign()
      disk.run(("mkdir -p '%s/sediment/kafka'"):format(folder))
      disk.write(folder .. "/sediment/kafka/agent.lua", WORK)
      file = folder .. "/hold"
      disk.write(file, "")
      busy = assert(core.agent(folder .. "/?.lua", ""))
      holding = assert(core.ask(busy, 60000, "hold", file))
      repeat until disk.exists(file .. ".begun")
    end)
    after_each(function()
      os.remove(file)
      core.stop(busy, 1000)
    end)

    local function go_on()
      os.remove(file)
      assert.same({ true, "held" }, { answer(holding) })
    end

    it("answers a question that it does not come to in time as a timeout, and never does it", function()
      local late = assert(core.ask(busy, 20, "note", "late"))
      local in_time = assert(core.ask(busy, 60000, "note", "in time"))
      local wanted = assert(core.ask(busy, nil, "note", "in any case"))
      local ok, result, message, code = answer(late)
      assert.same({ true, nil, "timeout" }, { ok, result, code })
      assert.matches("was not sent", message, 1, true)
      assert.equal(3, core.load(busy))
      go_on()
      assert.same({ true, 1 }, { answer(in_time) })
      assert.same({ true, 2 }, { answer(wanted) })
      assert.same({ true, "in time in any case" }, { answer(core.ask(busy, nil, "noted")) })
      assert.equal(0, core.load(busy))
    end)

    it("tells so at its turn, too, when nobody has looked before", function()
      local late = assert(core.ask(busy, 0, "note", "late"))
      go_on()
      assert.same({ true, "" }, { answer(core.ask(busy, nil, "noted")) })
      assert.equal("timeout", (select(4, answer(late))))
    end)

    it("does not do what nobody waits for any more, but what is to be done in any case", function()
      for _ = 1, 100 do core.ask(busy, 60000, "note", "dropped") end
      core.ask(busy, nil, "note", "kept")
      collectgarbage()
      collectgarbage()
      go_on()
      assert.same({ true, "kept" }, { answer(core.ask(busy, 60000, "noted")) })
      assert.equal(0, core.load(busy))
    end)

    it("is over when it was stopped, also for questions that were late", function()
      local late, waiting = core.ask(busy, 0, "note", "late"), core.ask(busy, 60000, "note", "waiting")
      assert.is_true(core.answered(late))
      core.stop(busy, 0)
      os.remove(file)
      assert.equal("timeout", (select(4, answer(late))))
      assert.matches("use after close", select(2, answer(waiting)), 1, true)
    end)
  end)

  -- What the thread does, done here, with a consumer that is made up.
  describe("that has a consumer", function()
    local OPEN = "sediment.api.open"
    local open, tasks, consumer = require(OPEN), nil, nil

    before_each(function()
      consumer = { positions = { [0] = 0, [1] = 5 }, asked = {} }
      function consumer:poll(list)
        for _, record in ipairs(list) do self.positions[record.partition] = record.offset + 1 end
        return list
      end
      function consumer:position(_, p)
        if self.failure then return nil, "why", self.failure end
        return self.positions[p]
      end
      function consumer:seek(_, p, offset) self.positions[p] = offset return true end
      function consumer:commit() self.committed = { [0] = self.positions[0], self.positions[1] } return true end
      function consumer.close() return true end
      local store = { consumer = function() return consumer end }
      package.loaded[OPEN] = function() return function() return store end end
      tasks = dofile "lua/sediment/api/agent.lua"
      assert(tasks("consumer", 1, {}))
    end)
    after_each(function() package.loaded[OPEN] = open end)

    local function poll(call, had)
      local list = {}
      for i, place in ipairs { { 0, 3 }, { 1, 7 }, { 0, 4 } } do list[i] = { topic = "t", partition = place[1], offset = place[2] } end
      assert(tasks("call", 1, call, had, "poll", list))
      assert.same({ [0] = 5, 8 }, consumer.positions)
    end

    it("takes back what a poll gave to nobody before it does anything else", function()
      poll(1, 0)
      assert(tasks("call", 1, 2, 0, "commit"))
      assert.same({ [0] = 3, 7 }, consumer.committed)
      poll(3, 2)
      assert(tasks("call", 1, 4, 3, "commit"))
      assert.same({ [0] = 5, 8 }, consumer.committed)
    end)

    it("owes it until it is done, and does nothing else before, but end", function()
      poll(1, 0)
      consumer.failure = "timeout"
      local done, message, code = tasks("call", 1, 2, 0, "commit")
      assert.same({ nil, "timeout" }, { done, code })
      assert.matches("abandoned poll.*why", message)
      assert.is_nil(tasks("call", 1, 3, 2, "commit"))
      assert.is_nil(consumer.committed)
      assert(tasks("call", 1, 4, 3, "close"))
      consumer.failure = nil
      assert(tasks("call", 1, 5, 4, "commit"))
      assert.same({ [0] = 3, 7 }, consumer.committed)
    end)

    it("leaves partitions that are not its own any more to who has them", function()
      for _, code in ipairs { "fenced", "unknown_topic", "unknown_partition" } do
        poll(1, 0)
        consumer.failure = code
        assert(tasks("call", 1, 2, 0, "commit"))
        assert.same({ [0] = 5, 8 }, consumer.committed)
        consumer.failure = nil
      end
    end)

    it("goes on where a place that had failed was left", function()
      poll(1, 0)
      consumer.failure = "offset_out_of_range"
      assert(tasks("call", 1, 2, 0, "commit"))
      assert.same({ [0] = 3, 7 }, consumer.committed)
    end)
  end)

  it("says what it could not load", function()
    local lost = assert(core.agent("/nowhere/?.lua", "/nowhere/?.so"))
    local ok, raised = answer(core.ask(lost, IN_ANY_CASE, "open"))
    assert.is_false(ok)
    assert.matches("sediment.kafka.agent", raised, 1, true)
    core.stop(lost, 1000)
  end)
end)
