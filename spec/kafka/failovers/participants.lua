-- The participants, in the order in which they start, and the rule that each must satisfy.
--
--     edge-writer --> edge-1, edge-2 --> up-1, up-2 --> events --> down, both jobs, consumer
--     cluster-writer --> events, and settings --> kv, kv-follower
--     kcat --> rates --> kv-reloaded
local disk = require "disk"
local real = require "kafka.real"
local rules = require "kafka.failovers.rules"
local scripts = require "scripts"

local participants = {}

local function script(name)
  return scripts.quote(("%s/spec/kafka/failovers/programs/%s.lua"):format(scripts.root, name))
end

local function program(name, rule, file, ...)
  local words = { '"$SEDIMENT_LUA"', script(file), name, ... }
  return {
    name = name, rule = rule, command = table.concat(words, " "),
    is_program = true, is_writer = name:find "writer" ~= nil,
  }
end

local function command(name, rule, ...)
  return { name = name, rule = rule, command = table.concat({ "sediment", ... }, " ") }
end

local function job(name, rule, file, events, ...)
  return command(name, rule, "run --follow --store", real.PATH, "--group", events .. "-" .. name,
    script(file), events, ...)
end

local function config_option(world, name, settings)
  disk.write(("%s/%s.conf"):format(world.directory, name), table.concat(settings, "\n") .. "\n")
  return ("--command-config %s.conf"):format(name)
end

--- `topics` has the names of this history's topics. Clients with `rack` fetch from that node.
function participants.permanent(topics, rack)
  local address, events = real.PATH, topics.events
  local function mirror_up(name, edge)
    return command(name, rules.mirror_up(edge), "copy --follow --source-id", edge, edge, events,
      address)
  end
  return {
    program("edge-writer", nil, "edge_writer", events, "edge-1", "edge-2"),
    program("cluster-writer", rules.writer, "cluster_writer", address, events, topics.settings),
    mirror_up("up-1", "edge-1"),
    mirror_up("up-2", "edge-2"),
    command("down", rules.mirror_down, "copy --follow", address, events, "replica"),
    job("plain-job", rules.group_member, "plain_job", events),
    job("window-job", rules.window_job, "window_job", events, topics.totals, topics.open,
      topics.closed),
    program("consumer", rules.group_member, "consumer", address, events),
    program("kv", rules.kv "settings", "kv", address, topics.settings, "cluster-writer"),
    program("kv-follower", rules.kv "settings", "kv", address, topics.settings, "cluster-writer",
      rack),
    program("kv-reloaded", rules.kv "rates", "kv", address, topics.rates),
  }
end

-- The others take part in one disturbance only.

function participants.joiner(world)
  return program(world:fresh_name "joiner", rules.group_member, "consumer", real.PATH,
    world.topics.events, "held")
end

function participants.skewed_writer(world, topics)
  return program(world:fresh_name "skewed-writer", nil, "skewed_writer", real.PATH, topics.events)
end

function participants.skewed_job(world, topics)
  local name = world:fresh_name "skewed-job"
  -- No fetch of the busy partition may come back empty, even if the writer is slow.
  local config = config_option(world, name, { "fetch.wait.max.ms=1000" })
  return job(name, rules.window_job_on(topics), "window_job", topics.events, topics.totals,
    topics.open, topics.closed, config)
end

function participants.standby(world, totals)
  local name = world:fresh_name "standby"
  local settings = { "session.timeout.ms=6000", "heartbeat.interval.ms=1000" }
  return command(name, rules.standby(totals), "run --follow --standby --store", real.PATH,
    config_option(world, name, settings), script "standby_job", world.topics.events, totals, name)
end

return participants
