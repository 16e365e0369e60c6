-- Kills checkpointed runs at random moments, and compares their result with an uninterrupted run.
-- Every other round is an exactly-once run, whose output topics are compared too. With a cluster's
-- address, all rounds are, and run there.
--     lua spec/kills/checkpoints.lua KILLS [SEED [kafka://HOST:PORT]]
package.path = "spec/support/?.lua;" .. package.path
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
local cluster = arg[3]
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

local ONCE = [[
local input, prefix = ...
local out, view
return {
  topics = { input }, exactly_once = true, order = "timestamp", commit_every = 137,
  dead_letter = prefix .. "-dead",
  init = function(state, store)
    out = assert(store:topic(prefix .. "-out", { partitions = 2 }))
    assert(store:topic(prefix .. "-view", { cleanup_policy = "compact" }))
    view, state.hash = assert(store:table(prefix .. "-view")), 0
    print "started"
    io.flush()
  end,
  on_record = function(r, state)
    local sum = tonumber(view:get(r.key) or 0) + tonumber(r.value)
    assert(view:put(r.key, sum))
    assert(r.offset % 500 ~= 499)
    state.hash = (state.hash * 31 + sum) % 1000000007
    assert(out:append(r.key, state.hash))
  end,
  on_done = function(state) assert(out:append("end", state.hash)) print(state.hash) end,
}]]

local directory = support.foreign()
disk.write(directory .. "once.lua", ONCE)
disk.write(directory .. "s.lua", SCRIPT)
local store = cluster and assert(require "sediment".open(cluster))
  or support.open(directory .. "store")
local name = cluster and ("kills-%d-%d"):format(os.time(), seed) or "t"
local topic = assert(store:topic(name, { partitions = 3 }))
for i = 1, 6000 do assert(topic:append_async("k" .. math.random(500), tostring(i))) end
assert(topic:flush())

local function written(group)
  local lines = {}
  for _, suffix in ipairs { "-out", "-view", "-dead" } do
    local output = assert(store:topic(group .. suffix))
    for p = 0, output:partitions() - 1 do
      for _, key, value in output:records { partition = p } do
        lines[#lines + 1] = key .. "=" .. value
      end
    end
  end
  return table.concat(lines, " ")
end

local function run(script, where, group, kill_after_ms)
  local pipe, pid = scripts.start_sediment(
    directory, "run", script, name, group, "-q", where, "--state-dir", "state", "--group", group)
  local first = pipe:read "*l"
  assert(first == "started", first)
  if kill_after_ms then
    topic:wait(topic:latest(0), kill_after_ms, 0)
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
  local script, group, reference = "s.lua", name .. "-g" .. rounds, name .. "-reference" .. rounds
  if cluster or rounds % 2 == 0 then
    script, where = "once.lua", "--store=" .. (cluster or "store")
  end
  for _ = 1, 6 do
    local after_ms = math.random(0, cluster and 900 or script == "s.lua" and 15 or 40)
    if run(script, where, group, after_ms):find "status 137" then kills = kills + 1 end
  end
  local expected, result = run(script, where, reference), run(script, where, group)
  if script == "once.lua" and written(group) ~= written(reference) then result = "other output" end
  if result ~= expected or not result:find "^%d+\nstatus 0" then
    print(("seed %d, round %d: expected %q, got %q"):format(seed, rounds, expected, result))
    failed = 1
  end
end
if cluster then store:close() end
support.cleanup()
print(("checkpoints: %d passed, %d failed"):format(kills, failed))
os.exit(failed)
