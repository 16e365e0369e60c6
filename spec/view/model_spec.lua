-- Random histories, after which each view must equal its function of the current rows. The job runs
-- in a child process on either Lua, and is often killed. SEEDS=N runs N histories, from SEED on.
-- Each commit that is reported as consistent must equal the model at one cut of the inputs.
local World = require "view.model.world"
local events = require "view.model.events"
local fixture = require "view.fixture"
local sorted_keys = require("lifecycle.script").sorted_keys

local FIRST = tonumber(os.getenv "SEED") or jit and 101 or 1 -- The Luas run different histories.
local SEEDS = tonumber(os.getenv "SEEDS") or 1
local REPEATS = { write = 6, crash = 3, edit = 3, hours = 2 }
local OUTCOMES =
  { "kills", "kills within a scan", "rebuilds", "failing rows", "consistent commits" }

-- A history has every event, in its own order.
local function shuffled_events(world)
  local names = {}
  for _, name in ipairs(sorted_keys(events)) do
    for _ = 1, REPEATS[name] or 1 do table.insert(names, world:int(1, #names + 1), name) end
  end
  names[#names + 1] = "settle"
  return names
end

local function run_history(seed)
  local counts = {}
  local world = World.new(seed, counts)
  local names = shuffled_events(world)
  world:write(100)
  for i, name in ipairs(names) do
    local ok, message = pcall(events[name], world)
    assert(ok, ("%s\nafter: %s"):format(tostring(message), table.concat(names, " ", 1, i)))
  end
  for _, name in ipairs(OUTCOMES) do assert((counts[name] or 0) > 0, "no " .. name) end
end

describe("views", function()
  after_each(fixture.cleanup)

  for seed = FIRST, FIRST + SEEDS - 1 do
    it("equal the model, with the seed " .. seed, function() run_history(seed) end)
  end
end)
