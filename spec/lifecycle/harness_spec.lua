-- The life-cycle test must notice faults, and its failures must be short and repeatable.
local Random = require "lifecycle.random"
local history = require "lifecycle.history"
local model = require "lifecycle.model"
local operations = require "lifecycle.operations"
local script = require "lifecycle.script"

describe("the life-cycle test", function()
  after_each(function() operations.steps.misbehave = nil end)

  --- Runs a script in which `misbehave` changes the store without telling the model.
  local function fault_of(text, misbehave)
    operations.steps.misbehave = { run = misbehave }
    return assert(history.run(script.parse(text), {}), "no fault was found")
  end

  it("draws the same numbers on both Luas", function()
    local random = Random.new(7)
    for _, expected in ipairs { 328, 486, 782 } do assert.equal(expected, random:int(1, 1000)) end
  end)

  it("prints scripts that parse to the same steps", function()
    for seed = 1, 20 do
      local steps = history.generate(seed)
      assert.same(steps, script.parse(history.report(seed, steps, { message = "two\nlines" })))
    end
  end)

  it("notices a record that no step wrote", function()
    local fault = fault_of("create\nmisbehave", function(world)
      world:call(1, "append", { topic = "a", key = "k1", text = "v99" })
    end)
    assert.matches("^nobody wrote the record a%-0@0 k1=v99", fault.message)
  end)

  it("notices a record that expires early", function()
    local text = "create policy=delete retention_hours=2\nappend\nmisbehave"
    local fault = fault_of(text, function(world)
      local now = world.now
      world.now = now + 3 * model.HOUR
      world:call(1, "roll", "a")
      world:call(1, "maintain")
      world:observe(nil, { clean = now + model.HOUR })
    end)
    assert.matches("^a record was removed before its time", fault.message)
  end)

  it("accepts only failures that the situation justifies", function()
    local fault = fault_of("create policy=delete\nmisbehave", function(world)
      world:call(1, "compact", "a", { busy = true })
    end)
    assert.matches("^compact failed with policy for no reason", fault.message)
    fault = fault_of("create\nmisbehave", function(world)
      world:command { "dump", "missing", "--store", "store" }
    end)
    assert.matches("^sediment dump failed for no reason", fault.message)
  end)

  it("kills a job and a copy in the middle of their work", function()
    local options = { counts = {} }
    local steps = script.parse "create\nload count=12\njob crash=1000\ncopy crash=1000\njob\ncopy"
    assert.is_nil(history.run(steps, options))
    assert.same({ killed = 2, answered = 2 }, options.counts.job) -- One is exactly once.
    assert.same({ killed = 1, answered = 1 }, options.counts.copy)
  end)

  it("shrinks a failure to the steps and arguments that cause it", function()
    local text = [[
      create partitions=2 segment_bytes=300
      append key=k3 process=2
      roll
      put key=k2 table=shared
      append key=k4
      misbehave process=2
      read]]
    local fault = fault_of(text, function(_, _, topic) model.promise(topic, "k2", nil) end)
    assert.matches("a new table of a has a deleted key", fault.message)
    local steps = history.shrink(script.parse(text), fault, {})
    assert.equal("create\nput key=k2\nmisbehave\n", script.format(steps))
  end)

  it("keeps an argument without which a step raises an error", function()
    local text = "create\nput\nmisbehave ms=1\n"
    local fault = fault_of(text, function(_, step, topic)
      if step.ms > 0 then model.promise(topic, "k1", nil) end
    end)
    assert.equal(text, script.format((history.shrink(script.parse(text), fault, {}))))
  end)
end)
