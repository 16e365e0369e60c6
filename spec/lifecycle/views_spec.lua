-- Histories in which every third step runs the views, since an ordinary one has few such steps.
local Random = require "lifecycle.random"
local history = require "lifecycle.history"
local operations = require "lifecycle.operations"
local script = require "lifecycle.script"

local FIRST = tonumber(os.getenv "SEED") or jit and 101 or 1
local SEEDS = tonumber(os.getenv "SEEDS") or 3

local function with_views(seed)
  local r, steps = Random.new(-seed), {}
  for i, step in ipairs(history.generate(seed)) do
    steps[#steps + 1] = step
    if i <= 2 then step.policy, step.tiered = "compact", nil end
    if i % 2 == 0 then
      steps[#steps + 1] = operations.steps.views.draw(r)
      steps[#steps].op = "views"
    end
  end
  for _, step in ipairs(steps) do step.decimals = step.op == "views" and 2 or nil end
  return steps
end

local FAILURES = [[
  create
  put key=k2 process=2
  put key=k3
  put key=k4
  views edit=typo
  delete key=k2
  views process=2
  views process=2 edit=typo
  delete key=k3
  views edit=early_typo
  views edit=typo
  views edit=bad_row key=k4 stays_open=true reader=2
  views edit=bad_row command=true
  views process=2 edit=kind
  heal]]

-- Returns how often each event has happened.
local function run(seed, steps)
  local options = { counts = {} }
  local fault = history.run(steps, options)
  if fault then error(history.report(seed, history.shrink(steps, fault, options)), 0) end
  return options.counts.events
end

describe("views among the other operations", function()
  for seed = FIRST, FIRST + SEEDS - 1 do
    it("equal the model, with the seed " .. seed, function()
      local events = run(seed, with_views(seed))
      assert.is_true(events["consistent views"] > events["views compared"] / 2)
      assert.is_true(events["ready views"] >= events["views compared"])
    end)
  end

  it("follow an edited module, and lose a failure with the next good run", function()
    local steps = script.parse [[
      create
      put key=k2
      views decimals=2 stays_open=true
      views decimals=2 edit=module
      views decimals=2 edit=typo
      views decimals=2 edit=module command=true]]
    assert.equal(4, run(0, steps)["views compared"])
  end)

  it("raise for typos and bad rows until those are undone, and lose deleted rows", function()
    local steps = script.parse(FAILURES)
    local events = run(0, steps)
    assert.same({ 4, 2 }, { events["typos in views"], events["failing rows of views"] })
  end)
end)
