-- Histories in which a policy script deletes by value more often than in random ones.
local Random = require "lifecycle.random"
local history = require "lifecycle.history"
local operations = require "lifecycle.operations"
local script = require "lifecycle.script"

local FIRST, HISTORIES, EVERY = jit and 511 or 501, 2, 6 -- The two Luas run different histories.

-- The key k1 moves from partition 0 to 1, and k2 from 1 to 2.
local EACH_FORM = [[
  create
  read process=2 table=shared
  mirror
  value_policy moves=true nth=1
  value_policy nth=1 reach=everywhere
  read process=2 table=shared
  job
  value_policy key=k2 moves=true nth=1 reach=here
  mirror
  compact process=2
  expire_tombstones
  read process=2 table=shared
  job
  mirror
  heal]]

local function generate(seed)
  local r, steps = Random.new(seed), history.generate(seed)
  for i = #steps - 1, 3, -EVERY do
    local step = operations.steps.value_policy.draw(r)
    step.op = "value_policy"
    table.insert(steps, i, step)
  end
  return steps
end

describe("histories with a script that deletes by value", function()
  it("keep a moved key, and delete it here or everywhere", function()
    local options = { counts = {} }
    assert.is_nil(history.run(script.parse(EACH_FORM), options))
    assert.is_nil(options.counts.value_policy.skipped)
    assert.equal(1, options.counts.events["keys kept for a value in another partition"])
    assert.equal(1, options.counts.events["values deleted in a former partition"])
  end)

  it("return the model's answers", function()
    local options, count = { counts = {} }, tonumber(os.getenv "SEEDS") or HISTORIES
    for seed = FIRST, FIRST + count - 1 do
      local steps = generate(seed)
      local fault = history.run(steps, options)
      if fault then error(history.report(seed, history.shrink(steps, fault, options)), 0) end
    end
    assert.truthy(options.counts.value_policy.answered)
  end)
end)
