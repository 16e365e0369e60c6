-- The participants, in the order in which they start, and the rule that each must satisfy.
--
--     edge-writer --> edge-1, edge-2 --> up-1, up-2 --> events --> down, both jobs, consumer
--     cluster-writer --> events, and settings --> kv, kv-follower
--     kcat --> rates --> kv-reloaded
local real = require "kafka.real"
local rules = require "kafka.failovers.rules"
local scripts = require "scripts"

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

--- `topics` has the names of this history's topics. Clients with `rack` fetch from that node.
return function(topics, rack)
  local address, events = real.PATH, topics.events
  local function mirror_up(name, edge)
    return command(name, rules.mirror_up(edge), "copy --follow --source-id", edge, edge, events,
      address)
  end
  local function job(name, rule, file, ...)
    return command(name, rule, "run --follow --store", address, "--group", events .. "-" .. name,
      script(file), events, ...)
  end
  return {
    program("edge-writer", nil, "edge_writer", events, "edge-1", "edge-2"),
    program("cluster-writer", rules.writer, "cluster_writer", address, events, topics.settings),
    mirror_up("up-1", "edge-1"),
    mirror_up("up-2", "edge-2"),
    command("down", rules.mirror_down, "copy --follow", address, events, "replica"),
    job("plain-job", rules.group_member, "plain_job"),
    job("window-job", rules.window_job, "window_job", topics.totals, topics.open, topics.closed),
    program("consumer", rules.group_member, "consumer", address, events),
    program("kv", rules.kv "settings", "kv", address, topics.settings, "cluster-writer"),
    program("kv-follower", rules.kv "settings", "kv", address, topics.settings, "cluster-writer",
      rack),
    program("kv-reloaded", rules.kv "rates", "kv", address, topics.rates),
  }
end
