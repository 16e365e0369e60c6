-- Kills checkpointed runs at random moments, and compares their result with an uninterrupted run.
--     lua spec/kills/checkpoints.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

-- The hash depends on the order of all records, across partitions too.
local SCRIPT = [[
return {
  topics = { "t" }, checkpoint = true, commit_every = 37, dead_letter = "dead",
  init = function(state) state.hash, state.sums = 0, {} print "started" io.flush() end,
  on_record = function(r, state)
    state.sums[r.key] = (state.sums[r.key] or 0) + tonumber(r.value)
    assert(r.partition == 0 or r.offset % 1000 ~= 999)
    state.hash = (state.hash * 31 + state.sums[r.key]) % 1000000007
  end,
  on_done = function(state) print(state.hash) state.hash = -1 end,
}]]

local directory = support.foreign()
disk.write(directory .. "s.lua", SCRIPT)
local topic = support.open(directory .. "store"):topic("t", { partitions = 3 })
for i = 1, 6000 do topic:append("k" .. math.random(500), tostring(i)) end

local function run(where, group, kill_after_ms)
  local pipe, pid = scripts.start_sediment(
    directory, "run", "s.lua", "-q", where, "--state-dir", "state", "--group", group)
  local first = pipe:read "*l"
  assert(first == "started", first)
  if kill_after_ms then
    topic:wait(topic:latest(), kill_after_ms)
    os.execute(("kill -%s %d 2> /dev/null"):format(math.random(4) == 1 and "TERM" or "KILL", pid))
  end
  local output = pipe:read "*a"
  pipe:close()
  return output
end

local kills, rounds, failed = 0, 0, 0
while kills < wanted and failed == 0 do
  rounds = rounds + 1
  local where = rounds % 3 == 0 and "--partition=store/t-0" or "--store=store"
  for _ = 1, 6 do
    if run(where, "g" .. rounds, math.random(0, 15)):find "status 137" then kills = kills + 1 end
  end
  local expected, result = run(where, "reference" .. rounds), run(where, "g" .. rounds)
  if result ~= expected or not result:find "^%d+\nstatus 0" then
    print(("seed %d, round %d: expected %q, got %q"):format(seed, rounds, expected, result))
    failed = 1
  end
end
support.cleanup()
print(("checkpoints: %d passed, %d failed"):format(kills, failed))
os.exit(failed)
