-- A slice of `make lifecycle`. It ends once every operation has been answered.
local history = require "lifecycle.history"
local operations = require "lifecycle.operations"

local FIRST = jit and 101 or 1 -- The two Luas run different histories.
local FEWEST, MOST = 8, 200
local EVENTS = {
  "records removed by retention", "records removed by compaction",
  "records removed by tombstone expiry", "get answered by a table", "dump answered by a table",
  "consumers with a lease",
}

local function uncovered(counts)
  for name in pairs(operations.steps) do
    if not (counts[name] or {}).answered then return name end
  end
  for _, event in ipairs(EVENTS) do
    if not (counts.events or {})[event] then return event end
  end
end

describe("random histories", function()
  it("return the model's answers, in every operation", function()
    local options = { counts = {} }
    for i = 1, MOST do
      local seed = FIRST + i - 1
      local steps = history.generate(seed)
      local fault = history.run(steps, options)
      if fault then error(history.report(seed, history.shrink(steps, fault, options)), 0) end
      if i >= FEWEST and not uncovered(options.counts) then break end
    end
    assert.is_nil(uncovered(options.counts))
    local answered, failed = 0, 0
    for _, counts in pairs(options.counts) do
      answered, failed = answered + (counts.answered or 0), failed + (counts.failed or 0)
    end
    assert(failed < answered / 5, ("%d calls answered and %d failed"):format(answered, failed))
  end)
end)
