-- What happens to the cluster. Random choices never depend on timing, so a seed repeats them.
local cluster = require "kafka.failovers.cluster"
local disk = require "disk"
local participants = require "kafka.failovers.participants"
local patient = require "kafka.patient"
local real = require "kafka.real"
local standbys = require "kafka.failovers.standbys"
local system = require "system"

local by_name = { standbys = standbys }

local function shuffled(r, list)
  for i = #list, 2, -1 do
    local j = r:int(1, i)
    list[i], list[j] = list[j], list[i]
  end
  return list
end

-- An idle phase is long enough for the last windows to close and for readers to slow down.
local function set_load(world, r)
  local phase = r:chance(0.7) and "busy" or "idle"
  world:note(phase)
  world:enter(phase)
  system.sleep(phase == "busy" and 1 or 4)
end

local function take_down(world, how, node)
  world:note("%s node %d", how, node)
  real.broker(how, node)
end

local function heal(world)
  cluster.heal()
  world:note "all replicas are in sync"
end

local function kill_leader(world, r)
  local topics = world.topics
  local topic = r:pick {
    topics.events, topics.settings, topics.totals, "__sediment_mirrors",
    cluster.GROUPS, cluster.GROUPS, cluster.TRANSACTIONS,
  }
  world:note("the target is the leader of %s", topic)
  take_down(world, "kill", cluster.leader_of(topic))
end

local function require_replicas(world, topics, count)
  for _, name in ipairs(topics) do
    local topic = patient(world.store.topic, world.store, name)
    patient(topic.alter, topic, { ["min.insync.replicas"] = count })
  end
end

-- The nodes are also the controller quorum, so only one may be down, and topics require all three.
-- The group coordinator rejects commits while its topic is among them. Returns the remedy.
local function reject_writes(world, r)
  local topics = { world.topics.events, world.topics.settings, world.topics.totals }
  topics = r:pick { topics, { cluster.GROUPS }, { cluster.GROUPS, world.topics.totals } }
  world:note("require three replicas of %s", table.concat(topics, ", "))
  require_replicas(world, topics, cluster.NODES)
  take_down(world, r:pick { "kill", "shutdown" }, r:int(1, cluster.NODES))
  cluster.await_missing_replica(topics[1])
  return function()
    heal(world)
    require_replicas(world, topics, 2)
  end
end

function by_name.killed_leader(world, r)
  set_load(world, r)
  kill_leader(world, r)
  system.sleep(r:int(1, 6))
  world:verify()
  set_load(world, r)
  heal(world)
end

function by_name.rolling_restart(world, r)
  for _, node in ipairs(shuffled(r, { 1, 2, 3 })) do
    set_load(world, r)
    take_down(world, "shutdown", node)
    world:verify()
    set_load(world, r)
    heal(world)
  end
end

function by_name.too_few_replicas(world, r)
  set_load(world, r)
  local restore = reject_writes(world, r)
  -- The longer outage exceeds timeout_ms.
  local seconds = r:pick { 8, 40 }
  world:note("busy for %d s", seconds)
  world:enter "busy"
  system.sleep(seconds)
  restore()
end

-- The window job's commit is acknowledged, but it does not see that commit until it has retried.
function by_name.late_markers(world)
  world:enter "busy"
  world:await_phase()
  local retries = world:count_retries "window-job"
  real.hold_markers(world.topics.totals, cluster.GROUPS)
  local has_retried = real.await(180, function()
    system.sleep(0.2)
    return world:count_retries "window-job" > retries
  end)
  system.sleep(5)
  real.release_markers()
  assert(has_retried, "the window job has not noticed the late markers")
end

function by_name.recreated_topic(world)
  -- A read of the missing topic would rightly fail.
  world:enter "idle"
  world:await_phase()
  patient(world.store.delete_topic, world.store, world.topics.rates, { if_exists = true })
  cluster.await_deletion(world.topics.rates)
  world:create "rates"
  world:load_rates()
end

-- The poll that takes the assignment asks the former coordinator for the committed offsets.
function by_name.moved_coordinator(world, r)
  local former = cluster.settled_coordinator()
  local node = (former + r:int(0, cluster.NODES - 2)) % cluster.NODES + 1
  local joiner = world:add(participants.joiner(world))
  world:expect(joiner, "is not held after its join", function()
    local group = world.store:group(world.topics.events .. "-" .. joiner.name)
    return group and group.subscribed and joiner.process:read "held" ~= ""
  end)
  world:enter "busy"
  cluster.move_coordinator(node)
  world:note("the coordinator has moved from node %d to node %d", former, node)
  disk.write(joiner.process.path .. ".go", "")
  world:verify()
  world:dismiss(joiner)
end

local function has_window_after(topic, time)
  for _, record in ipairs(cluster.read(topic)) do
    if record.value ~= "late" and tonumber(record.key:match "@(%d+)") > time then return true end
  end
  return false
end

function by_name.idle_partition(world)
  local topics = {}
  for _, role in ipairs { "events", "totals", "open", "closed" } do
    topics[role] = world:create(role, real.fresh(role))
  end
  cluster.heal()
  world:enter "busy"
  local writer = world:add(participants.skewed_writer(world, topics))
  world:await_phase()
  local job = world:add(participants.skewed_job(world, topics))
  -- One accidental pause in the traffic cannot satisfy both rounds.
  for _ = 1, 2 do
    local now = os.time() * 1000
    world:expect(job, "publishes no window while the traffic lasts", function()
      return has_window_after(topics.closed, now)
    end)
  end
  world:note "the traffic ends"
  world:verify()
  world:dismiss(job)
  world:dismiss(writer)
end

--- The disturbances that a comma-separated list names, or else all in a random order.
local function choose(r, list)
  if not list or list == "" then
    return shuffled(r, {
      "killed_leader", "killed_leader", "rolling_restart", "too_few_replicas", "recreated_topic",
      "late_markers", "moved_coordinator", "idle_partition", "standbys",
    })
  end
  local names = {}
  for name in list:gmatch "[^,]+" do
    assert(by_name[name], "unknown disturbance " .. name)
    names[#names + 1] = name
  end
  return names
end

--- Terminates some readers and a mirror during a last disturbance, and the others after it.
local function finish(world, r, names)
  local early = {
    "up-1", r:pick { "plain-job", "window-job" }, r:pick { "down", "consumer", "kv" },
  }
  world:enter "busy"
  system.sleep(1)
  local restore = heal
  if table.concat(names, ","):find "too_few_replicas" then
    restore = reject_writes(world, r)
  else
    kill_leader(world, r)
  end
  system.sleep(1)
  world:terminate(early)
  restore(world)
  world:verify()
  world:terminate_all()
end

return { by_name = by_name, choose = choose, finish = finish }
