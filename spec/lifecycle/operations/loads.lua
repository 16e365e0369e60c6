-- A table that `load` fills. Only the first load has options, so the later ones need the key and
-- the types that it has saved, after any crash, maintenance or restore of the other steps.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local NAME = "loaded"
local ROWS = "id,n,ok,zip\na,%s,false,12345\nb,2,,54321\n"
local EXPECTED = '%d false "12345" nil'

--- Each read gets its own value, so the edit of the first must not reach the second.
function remote.read_loaded(worker, shared)
  local rows = worker.must(worker.store():table(NAME, { shared = shared }))
  rows:get("a").zip = nil
  local a, b = rows:get "a", rows:get "b"
  worker.must(rows:close())
  return ("%d %s %q %s"):format(a.n, tostring(a.ok), a.zip, tostring(b.ok))
end

local function load(world, n, may_fail, crash)
  disk.write(world:path "loaded.csv", ROWS:format(n))
  local arguments = { "load", NAME, "loaded.csv", "--store=store" }
  if not world.stored.has_loaded then
    table.insert(arguments, "--key=id")
    table.insert(arguments, "--text=zip")
  end
  return world:command(arguments, may_fail, crash)
end

steps.load_types = {
  weight = 1,
  draw = function(r)
    return { process = draw.process(r), shared = r:chance(0.5) or nil, crash = draw.crash(r, 15) }
  end,
  run = function(world, step)
    local n = world:unique()
    if not load(world, n, false, step.crash) then load(world, n) end
    world.stored.has_loaded = true
    if load(world, "x", true) then fault "load has stored text in a column of numbers" end
    local found = world:call(step.process, "read_loaded", step.shared)
    if found ~= EXPECTED:format(n) then fault("the loaded rows have %s", found) end
  end,
}

return { steps = steps, remote = remote }
