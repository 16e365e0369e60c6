-- Stops and starts the three brokers, and reads them with kcat.
local disk = require "disk"
local real = require "kafka.real"
local scripts = require "scripts"
local system = require "system"

local cluster = { NODES = 3, GROUPS = "__consumer_offsets", TRANSACTIONS = "__transaction_state" }

local function is_down(node) return disk.exists(("%s/%d/killed"):format(real.DIR, node)) end

local function running_servers()
  local servers, node = {}, 0
  for server in real.SERVERS:gmatch "[^,]+" do
    node = node + 1
    if not is_down(node) then servers[#servers + 1] = server end
  end
  return table.concat(servers, ",")
end

-- Returns kcat's output, or nil if it has failed.
local function kcat(arguments, server)
  local command = "timeout 30 kcat -m 20 -b %s %s 2> /dev/null && echo succeeded"
  return scripts.shell(command:format(server or running_servers(), arguments))
    :match "^(.*)succeeded\n$"
end

local function await(what, f)
  local deadline = system.monotime() + 180
  while true do
    local result = f()
    if result then return result end
    assert(system.monotime() < deadline, "timed out waiting for " .. what)
    system.sleep(0.3)
  end
end

local function count_nodes(list) return select(2, list:gsub("%d+", "")) end

-- A list of { topic, leader, preferred, replicas, in_sync }, with one entry for each partition.
local function partitions()
  local list, topic = {}, nil
  for line in await("metadata", function() return kcat "-L" end):gmatch "[^\n]+" do
    topic = line:match '^  topic "(.-)"' or topic
    local leader, replicas, in_sync = line:match "leader (%S+), replicas: (%S*), isrs: ([%d,]*)"
    if leader then
      list[#list + 1] = {
        topic = topic, leader = tonumber(leader), preferred = tonumber(replicas:match "%d+"),
        replicas = count_nodes(replicas), in_sync = count_nodes(in_sync),
      }
    end
  end
  return list
end

--- The node that leads the topic's first partition.
function cluster.leader_of(topic)
  return await("a leader of " .. topic, function()
    for _, partition in ipairs(partitions()) do
      if partition.topic == topic then return partition.leader > 0 and partition.leader end
    end
  end)
end

--- Waits until the groups' coordinator is its preferred node, where it stays, and returns that.
function cluster.settled_coordinator()
  return await("the preferred coordinator", function()
    for _, partition in ipairs(partitions()) do
      local is_preferred = partition.leader == partition.preferred
      if partition.topic == cluster.GROUPS then return is_preferred and partition.leader end
    end
  end)
end

--- Makes a node the groups' coordinator. The former one keeps running, and keeps its connections.
function cluster.move_coordinator(node)
  local replicas, path = {}, real.DIR .. "/reassignment.json"
  for i = 1, cluster.NODES do replicas[i] = (node + i - 2) % cluster.NODES + 1 end
  local plan = '{"version":1,"partitions":[{"topic":"%s","partition":0,"replicas":[%s]}]}'
  disk.write(path, plan:format(cluster.GROUPS, table.concat(replicas, ",")))
  local command = 'java -XX:TieredStopAtLevel=1 -cp "$SEDIMENT_CLASSPATH"'
    .. " org.apache.kafka.tools.reassign.ReassignPartitionsCommand --execute"
    .. (" --bootstrap-server %s --reassignment-json-file "):format(real.SERVERS)
  await("the reassignment", function() return real.run(command .. scripts.quote(path)) end)
  await("the coordinator to move", function() return cluster.leader_of(cluster.GROUPS) == node end)
end

--- Waits until no broker lists a topic that was deleted.
function cluster.await_deletion(topic)
  for server in real.SERVERS:gmatch "[^,]+" do
    await("the deletion of " .. topic, function()
      local listing = kcat("-L", server)
      return listing and not listing:find('"' .. topic .. '"', 1, true)
    end)
  end
end

--- Waits until the cluster has noticed that a node is down.
function cluster.await_missing_replica(topic)
  await("a replica of " .. topic .. " to fall out of sync", function()
    for _, partition in ipairs(partitions()) do
      if partition.topic == topic and partition.in_sync < cluster.NODES then return true end
    end
  end)
end

--- Restarts the nodes that are down, and waits until all replicas are in sync, as an operator does.
function cluster.heal()
  for node = 1, cluster.NODES do
    if is_down(node) then real.broker("restart", node) end
  end
  await("all replicas to be in sync", function()
    for _, partition in ipairs(partitions()) do
      if partition.leader < 0 or partition.in_sync < partition.replicas then return false end
    end
    return true
  end)
end

function cluster.underreplicated_internal_topics()
  local names = {}
  for _, partition in ipairs(partitions()) do
    if partition.topic:find "^__sediment" and partition.replicas < cluster.NODES then
      names[#names + 1] = partition.topic
    end
  end
  return names
end

--- The committed records of a topic, in order within each partition. A tombstone has no value.
function cluster.read(topic)
  local arguments = "-C -t %s -e -q -Z -X isolation.level=read_committed -X fetch.wait.max.ms=10"
    .. " -f '%%p %%o %%T %%k %%s\\n'"
  local output = await("a read of " .. topic, function() return kcat(arguments:format(topic)) end)
  local records = {}
  for partition, offset, timestamp, key, value in output:gmatch "(%d+) (%d+) (%d+) (%S+) (%S+)\n" do
    records[#records + 1] = {
      partition = tonumber(partition), offset = tonumber(offset), timestamp = tonumber(timestamp),
      key = key, value = value ~= "NULL" and value or nil,
    }
  end
  return records
end

--- Appends the lines of a file, each of which is KEY:VALUE.
function cluster.write(topic, path)
  await("a write to " .. topic, function()
    return kcat(("-P -t %s -K: -X partitioner=murmur2 -l %s"):format(topic, scripts.quote(path)))
  end)
end

return cluster
