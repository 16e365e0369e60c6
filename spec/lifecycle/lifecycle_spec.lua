-- A slice of `make lifecycle`. It ends once every operation has been answered.
local history = require "lifecycle.history"
local operations = require "lifecycle.operations"

local FIRST = jit and 101 or 1 -- The two Luas run different histories.
local FEWEST, MOST, CANDIDATES = 8, 200, 50
local EVENTS = { -- and an operation that can cause each
  ["records removed by retention"] = "expire_records",
  ["records removed by compaction"] = "compact",
  ["records removed by tombstone expiry"] = "expire_tombstones",
  ["get answered by a table"] = "get_from_table",
  ["dump answered by a table"] = "dump_prefix",
  ["consumers with a lease"] = "consume",
  ["retries after disk"] = "disturb",
  ["retries after descriptors"] = "disturb",
  ["retries after export"] = "disturb",
  ["retries after writer"] = "disturb",
  ["retries of a job with a cache"] = "cached_job",
  ["views compared"] = "views",
}

--- The set of operations that have not been answered, or whose event has not occurred.
local function uncovered(counts)
  local names = {}
  for name in pairs(operations.steps) do names[name] = not (counts[name] or {}).answered or nil end
  for event, name in pairs(EVENTS) do
    if not (counts.events or {})[event] then names[name] = true end
  end
  return names
end

--- Of the seeds that follow `last`, the one that tries the wanted operations most often. Waiting
--- for a rare operation to turn up would take minutes.
local function best_seed(last, wanted)
  local best, most = nil, -1
  for seed = last + 1, last + CANDIDATES do
    local count = 0
    for _, step in ipairs(history.generate(seed)) do
      if wanted[step.op] then count = count + 1 end
    end
    if count > most then best, most = seed, count end
  end
  return best
end

-- Few random histories have a tiered topic, and in most the rival can lose its claim to a thread.
local function run_on_tier(operation, options)
  local create = "create policy=delete tiered=true segment_bytes=300 retention_hours=168"
  local steps = require("lifecycle.script").parse(create .. "\nappend\n" .. operation .. "\n")
  assert.is_nil(history.run(steps, options))
end

describe("random histories", function()
  it("allow for a stale checkpoint that was removed before its topic was recreated", function()
    local text = "create expire_key job expire_key expire_tombstones maintain create job "
    local steps = require("lifecycle.script").parse((text:gsub(" ", "\n")))
    assert.is_nil(history.run(steps, { counts = {} }))
  end)

  it("return the model's answers, in every operation", function()
    local options, seed = { counts = {} }, FIRST - 1
    for i = 1, MOST do
      seed = i <= FEWEST and seed + 1 or best_seed(seed, uncovered(options.counts))
      local steps = history.generate(seed)
      local fault = history.run(steps, options)
      if fault then error(history.report(seed, history.shrink(steps, fault, options)), 0) end
      local left = uncovered(options.counts)
      left.rival_claim, left.tier_outage = nil, nil
      if i >= FEWEST and not next(left) then break end
    end
    run_on_tier("rival_claim", options)
    run_on_tier("tier_outage", options)
    assert.same({}, uncovered(options.counts))
    local answered, failed = 0, 0
    for _, counts in pairs(options.counts) do
      answered, failed = answered + (counts.answered or 0), failed + (counts.failed or 0)
    end
    assert(failed < answered / 5, ("%d calls answered and %d failed"):format(answered, failed))
  end)
end)
