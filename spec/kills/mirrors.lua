-- Kills writers and mirrors at random. Two sources share a topic of events, and a compacted topic
-- is mirrored back while its tombstones are purged, partitions are added and it is recreated.
--     lua spec/kills/mirrors.lua KILLS [SEED [CLUSTER]]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local sediment = require "sediment"
local support = require "support"

local wanted, seed, cluster = tonumber(arg[1]), tonumber(arg[2] or 1), arg[3]
math.randomseed(seed)

local WRITER = [[
local topic = assert(assert(require("sediment").open(arg[1])):topic "events")
print "started"
io.flush()
for i = 1, 1e6 do
  assert(topic:append(i % 7, arg[2] .. "." .. i))
  if i % 50 == 0 then require("sediment.core").sleep_ms(5) end
end]]

local MIRROR = [[
local mirror = assert(require("sediment").mirror {
  source = arg[1], topic = arg[2], target = arg[3], target_topic = arg[4], source_id = arg[5],
  linger_ms = 0, source_options = { background = false }, target_options = { background = false },
})
print "started"
io.flush()
io.stderr = { write = function() end }
assert(mirror:run(6e5))]]

support.now = core.wall_ms()
local hub_path = cluster or support.path()
local hub = cluster and assert(sediment.open(cluster)) or support.open(hub_path)
local all, settings = "all-" .. core.random_id(), "settings-" .. core.random_id()
local COMPACTED = { cleanup_policy = "compact", delete_retention_ms = 0, partitions = 2 }
local config = assert(hub:topic(settings, COMPACTED))
local edges, processes, started = {}, {}, 0

local function start(process)
  started = started + 1
  local words = process.arguments or { process.path, started }
  process.pipe, process.pid = support.launch(("%s-%d.lua"):format(edges[1].path, started),
    process.arguments and MIRROR or WRITER, (rawget(table, "unpack") or unpack)(words))
  assert(process.pipe:read "*l" == "started")
  return process
end

local function kill(process)
  os.execute("kill -KILL " .. process.pid)
  local output = process.pipe:read "*a"
  assert(output:find "status 137", output)
  process.pipe:close()
end

for _, id in ipairs { "a", "b" } do
  local path = support.path()
  local store = support.open(path)
  local events = assert(store:topic("events", { partitions = 2 }))
  edges[#edges + 1] = { id = id, path = path, store = store, events = events }
  table.insert(processes, start { path = path })
  for _ = 1, 2 do
    table.insert(processes, start { arguments = { path, "events", hub_path, all, id } })
  end
  table.insert(processes, start { arguments = { hub_path, settings, path, "settings" } })
end

local function change_settings(round)
  if round % 37 == 20 then
    assert(hub:delete_topic(settings))
    COMPACTED.partitions = math.random(3)
    repeat config = hub:topic(settings, COMPACTED) until config and config:latest(0) == 0
  end
  for _ = 1, 10 do assert(config:append(math.random(30), math.random(3) > 1 and round or nil)) end
  support.now = math.max(support.now + 1, core.wall_ms())
  if round % 3 == 0 and not cluster then support.purge(config) end
end

for round = 1, wanted do
  core.sleep_ms(math.random(cluster and 600 or 60))
  local victim = processes[math.random(#processes)]
  kill(victim)
  change_settings(round)
  start(victim)
  local events = edges[math.random(2)].events
  if round % 25 == 10 then assert(events:alter { partitions = events:partitions() + 1 }) end
end
for _, process in ipairs(processes) do kill(process) end

local function finish(options)
  options.target_options = { background = false }
  local mirror = assert(sediment.mirror(options))
  assert(mirror:wait(300000))
  mirror:close()
end

local function values(topic, p, id)
  local list = {}
  for _, _, value, _, headers in topic:records { partition = p } do
    if not id or headers[1][2] == id then list[#list + 1] = value end
  end
  return table.concat(list, " "), #list
end

local function state_of(store, name)
  local list = {}
  for key, value in assert(store:table(name)):pairs() do list[#list + 1] = key .. "=" .. value end
  table.sort(list)
  return table.concat(list, " ")
end

local records = 0
for _, edge in ipairs(edges) do
  finish { source = edge.store, topic = "events", target = hub_path, target_topic = all,
    source_id = edge.id }
  finish { source = hub, topic = settings, target = edge.path, target_topic = "settings" }
end
for _, edge in ipairs(edges) do
  for p = 0, edge.events:partitions() - 1 do
    local expected, count = values(edge.events, p)
    assert(values(assert(hub:topic(all)), p, edge.id) == expected, "the events differ")
    records = records + count
  end
  local expected, found = state_of(hub, settings), state_of(edge.store, "settings")
  assert(found == expected, found .. " is not " .. expected)
end
if cluster then assert(hub:delete_topic(all) and hub:delete_topic(settings) and hub:close()) end
support.cleanup()
print(("%d events arrived once each, in order"):format(records))
print(("mirrors: %d passed, 0 failed"):format(wanted))
