-- Histories that only edit one job, since an ordinary one rarely combines three edits.
local history = require "lifecycle.history"
local operations = require "lifecycle.operations"
local random = require "lifecycle.random"

local FIRST = jit and 101 or 1

describe("a job that is edited at random", function()
  for seed = FIRST, FIRST + 2 do
    it("has the model's tables and stops, with the seed " .. seed, function()
      local r, steps = random.new(seed), {}
      for i = 1, 30 do
        steps[i] = operations.steps.edited_job.draw(r)
        steps[i].op = "edited_job"
      end
      assert.is_nil(history.run(steps, { counts = {} }))
    end)
  end
end)

describe("a job whose group or file changes", function()
  it("stops, and resumes or takes its table over as the model does", function()
    local steps = {}
    for _, way in ipairs { "undo", "from", "keep", "from", "from" } do
      table.insert(steps, { op = "renamed_job", change = "group", way = way })
      table.insert(steps, { op = "renamed_job", change = "file", way = way })
    end
    assert.is_nil(history.run(steps, { counts = {} }))
  end)
end)

describe("a job with a summary row", function()
  it("starts again or stops as the model does", function()
    local r, steps = random.new(FIRST), {}
    for i = 1, 16 do
      steps[i] = operations.steps.summary_job.draw(r)
      steps[i].op = "summary_job"
    end
    assert.is_nil(history.run(steps, { counts = {} }))
  end)
end)
