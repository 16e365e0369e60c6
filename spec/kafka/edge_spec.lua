-- Three edge servers under load mirror their requests into one topic on three brokers, and mirror a
-- compacted topic back, through kills, reloads and an outage. spec/kafka/edge runs this.
local Edge = require "kafka.edge_server"
local disk = require "disk"
local real = require "kafka.real"
local scripts = require "scripts"
local sediment = require "sediment"
local server = require "nginx.server"

local IS_FULL = os.getenv "EDGE_FULL" == "1"
local NODES, PARTITIONS = 3, 4
local ROUNDS, OUTAGE_SECONDS, PER_KEY = IS_FULL and 3 or 1, IS_FULL and 60 or 3, IS_FULL and 10 or 2

local await = Edge.await
local directory, cluster, servers, config, version

local function create(name, settings)
  settings.replication, settings["min.insync.replicas"] = NODES, 2
  return await("topic " .. name .. " exists", function() return cluster:topic(name, settings) end)
end

local function put(key, value)
  await("the cluster takes " .. key, function() return config:append(key, value) end)
end

-- Overwrites the keys that the clients look up, adds a key and deletes an older one.
local function change_config()
  version = version + 1
  for k = 0, Edge.KEYS - 1 do put("k" .. k, ("k%d:%d"):format(k, version)) end
  put("flag" .. version, "on")
  put("flag" .. version - 2, nil)
end

local function await_mirrors()
  change_config()
  for i = 1, 3 do
    local edge = servers[i]
    local before = await(edge.id .. " has a status", function()
      return edge:metric("records_total", "requests")
    end)
    await(edge.id .. " mirrors in both directions", function()
      return (edge:metric("records_total", "requests") or 0) > before
        and edge:get("/config/flag" .. version) == "on\n", edge:log()
    end)
  end
end

local function kill_broker(node)
  local file = ("%s/%d/pid"):format(real.DIR, node)
  if not disk.exists(file) then return end
  real.broker("kill", node)
  local pid = disk.read(file):match "%d+"
  await("the broker is gone", function() return not real.run("kill -0 " .. pid) end)
  os.remove(file) -- Another process may get that pid.
end

-- Once all replicas are in sync, the next kill cannot leave a partition without a leader.
local function await_replicas()
  await("all replicas are in sync", function()
    local listing = scripts.shell(("kcat -b %s -L -m 10 2>&1"):format(real.SERVERS))
    local _, partitions = listing:gsub("isrs: ", "")
    local _, in_sync = listing:gsub("isrs: %d,%d,%d", "")
    return partitions > 0 and in_sync == partitions, listing
  end)
end

local function disturb(round)
  local node, killed = (round - 1) % NODES + 1, servers[round % 3 + 1]:kill_mirrors()
  servers[(round + 1) % 3 + 1]:reload()
  await_replicas()
  kill_broker(node)
  killed = killed + servers[(round + 2) % 3 + 1]:kill_mirrors()
  await_mirrors()
  -- The short version saves a broker's start, and enters the outage with this one down.
  if IS_FULL then real.broker("restart", node) end
  return killed
end

-- Returns a server that first started during the outage.
local function outage()
  for node = 1, NODES do kill_broker(node) end
  local began, late = os.time(), Edge.new(directory, "edge-4")
  servers[4] = late
  late:start()
  await("a new server responds", function() return late:get "/first" == "hello\n" end)
  servers[1]:reload()
  servers[2]:stop()
  servers[2]:start()
  for i = 1, 3 do
    local edge = servers[i]
    await(edge.id .. " serves its copy", function()
      return edge:get("/config/flag" .. version) == "on\n"
    end)
    await(edge.id .. " reports a backlog", function()
      return (edge:metric("oldest_unsent_age_seconds", "requests") or 0) >= OUTAGE_SECONDS / 2
    end)
  end
  await("the outage is over", function() return os.time() - began >= OUTAGE_SECONDS end)
  local seconds = os.time() - began
  real.broker "start"
  return seconds
end

-- The records of a topic's partitions as lines, by the id of their source.
local function lines_of(topic, default_id)
  local found = {}
  for p = 0, PARTITIONS - 1 do
    for _, key, value, timestamp, headers in topic:records { partition = p } do
      local id = default_id or headers[1][1] == "sediment.source" and headers[1][2]
      found[id] = found[id] or {}
      table.insert(found[id], ("%d %.0f %s %s"):format(p, timestamp, key, value))
    end
  end
  return found
end

local function local_lines(edge)
  local store = assert(sediment.open(edge.folder .. "/store", { readonly = true }))
  local lines = lines_of(assert(store:topic "requests"), edge.id)[edge.id]
  store:close()
  return lines
end

local function config_text()
  local values, lines = {}, {}
  for p = 0, assert(config:partitions()) - 1 do
    for _, key, value in config:records { partition = p } do values[key] = value end
  end
  for key, value in pairs(values) do lines[#lines + 1] = key .. " = " .. value .. "\n" end
  table.sort(lines)
  return table.concat(lines)
end

-- Another source's open transaction may still hide records, so this waits for enough of them.
local function await_requests(requests, expected)
  return await("the cluster has all requests", function()
    local ok, found = pcall(lines_of, requests)
    if not ok then return false, found end
    for id, lines in pairs(expected) do
      local count = #(found[id] or {})
      if count < #lines then return false, ("%s: %d of %d"):format(id, count, #lines) end
    end
    return found
  end)
end

-- Returns the numbers of acknowledged requests and of broken connections.
local function check_responses(edge, lines)
  local acknowledged, failed, broken = edge:responses()
  assert.same({}, failed)
  assert.is_true(#acknowledged > 0)
  local places, last = {}, {}
  for i, line in ipairs(lines) do
    local uri = line:match "GET (%S+%?id=%S+)"
    if uri then
      if places[uri] then error(uri .. " is in the cluster twice") end
      places[uri] = i
    end
  end
  for _, uri in ipairs(acknowledged) do
    local place = places[uri] or error(uri .. " was acknowledged, but is not in the cluster")
    local p = lines[place]:match "^%d+"
    if place < (last[p] or 0) then error(uri .. " is out of order") end
    last[p] = place
  end
  return #acknowledged, broken
end

local function check_server(edge, expected, found)
  for i = 1, math.max(#expected, #found) do
    if expected[i] ~= found[i] then
      assert.equal(expected[i], found[i], edge.id .. ", record " .. i)
    end
  end
  for _, topic in ipairs { "requests", "config" } do
    assert.equal(0, edge:metric("lost_records_total", topic), edge:log())
    assert.equal(0, edge:metric("failed", topic))
  end
  assert.is_nil(edge:log():match "[^\n]*stack traceback[^\n]*", edge:log())
  assert.is_nil(edge:log():gsub("exited on signal 9", ""):match "[^\n]*exited on signal[^\n]*")
end

describe("edge servers", function()
  before_each(function() directory, servers, version = scripts.directory(), {}, 2 end)
  after_each(function()
    for _, edge in ipairs(servers) do edge:unload() end
    for _, edge in ipairs(servers) do edge:stop() end
    real.close_all()
    scripts.remove(directory)
  end)

  it("mirror each request once and serve the config, through kills and an outage", function()
    if server.missing then return pending(server.missing) end
    cluster = real.open()
    local requests = create("requests", { partitions = PARTITIONS })
    config = create("config", {
      partitions = 2, cleanup_policy = "compact", segment_ms = "5s",
      min_cleanable_dirty_ratio = 0.01,
    })
    change_config()
    for i = 1, 3 do
      servers[i] = Edge.new(directory, "edge-" .. i)
      servers[i]:start()
    end
    local loaded, killed = { servers[1], servers[2], servers[3] }, 0
    for _, edge in ipairs(loaded) do
      await(edge.id .. " has the config", function()
        return edge:get "/config" == select(2, pcall(config_text)), edge:log()
      end)
      edge:load(PER_KEY)
    end
    await_mirrors()

    for round = 1, ROUNDS do killed = killed + disturb(round) end
    local outage_seconds = outage()
    await_mirrors()
    if IS_FULL then killed = killed + disturb(ROUNDS + 1) end

    change_config()
    for _, edge in ipairs(loaded) do edge:unload() end
    local expected, acknowledged, broken = {}, 0, 0
    for _, edge in ipairs(servers) do
      await(edge.id .. " has the cluster's config", function()
        return edge:get "/config" == select(2, pcall(config_text)), edge:log()
      end)
      await(edge.id .. " has no backlog", function() return edge:metric("lag", "requests") == 0 end)
      expected[edge.id] = local_lines(edge)
    end
    local found = await_requests(requests, expected)
    for _, edge in ipairs(servers) do check_server(edge, expected[edge.id], found[edge.id]) end
    for _, edge in ipairs(loaded) do
      local good, bad = check_responses(edge, found[edge.id])
      acknowledged, broken = acknowledged + good, broken + bad
    end
    if not IS_FULL then return end
    local figures = "%d acknowledged requests, %d broken connections, %d workers killed, "
      .. "outage of %d s\n"
    disk.write(real.DIR .. "/figures", figures:format(acknowledged, broken, killed, outage_seconds))
  end)
end)
