-- What happens to a fleet. Each event takes the world, a random generator and one of the mirrors,
-- and returns false if it does not apply. It sets `mirror.may_report` if a loss is then inevitable.
local core = require "sediment.core"
local disk = require "disk"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"

local events = {}

-- Every value is unique, and names the site that has written it.
local function append(world, site, topic, key, options, padding)
  world.serial = world.serial + 1
  local value = ("%s.%d"):format(site.id, world.serial)
  site.loaded[value] = 1
  assert(topic:append(site.id .. key, value .. (padding or ""), options))
end

local function write(world, r, site)
  world:with(site, function(_, topic)
    for _ = 1, r:int(1, 12) do
      local key = r:int(1, 12)
      if world.is_compacted and r:chance(0.2) then
        assert(topic:append(site.id .. key, nil))
      else
        local ttl = world.is_compacted and r:pick { "1ms", "1d", false, false } or nil
        append(world, site, topic, key, { ttl = ttl })
      end
    end
  end)
end

function events.write(world, r, mirror) write(world, r, mirror.source) end

function events.follow(world, r, mirror)
  world:start(mirror)
  core.sleep_ms(r:int(0, 700))
  write(world, r, mirror.source)
end

function events.kill(world, r, mirror)
  events.follow(world, r, mirror)
  core.sleep_ms(r:int(0, 200))
  world:kill(mirror)
end

function events.outage(world, r, mirror)
  events.follow(world, r, mirror)
  local link, kind = world.link, r:pick { "cut", "stall", "cut_at", "throttle" }
  link[kind](link, kind == "throttle" and relay.MBIT or relay.END_TXN)
  write(world, r, mirror.source)
  core.sleep_ms(r:int(100, 1000))
  link:restore()
end

-- The record fits the topic's limit only when it is compressed.
function events.compressible(world, _, mirror)
  if not (world.config.compression_type and mirror.source.path) then return false end
  world:with(mirror.source, function(_, topic)
    append(world, mirror.source, topic, "large", nil, (" "):rep(2000000))
  end)
end

function events.add_partition(world, r, mirror)
  if not mirror.source.path then return false end
  world:with(mirror.source, function(_, topic)
    assert(topic:alter { partitions = topic:partitions() + 1 })
  end)
  write(world, r, mirror.source)
end

-- The second load corrects every row but the last of each partition.
function events.reload(world, _, mirror)
  local site, time = mirror.source, sediment.now()
  if world.shape == "loop" then return false end
  for load = 1, 2 do
    world:kill(mirror)
    world:with(site, function(store) assert(store:delete_topic(world.topic)) end)
    world:create(site)
    world:with(site, function(_, topic)
      for key = 1, 6 do append(world, site, topic, key, { timestamp = time, partition = 0 }) end
      local same = ("%s.%.0f"):format(site.id, time)
      site.loaded[same] = load
      assert(topic:append(site.id .. "last", same, { timestamp = time, partition = 0 }))
    end)
    if load == 1 then world:catch_up(mirror) end
  end
  mirror.may_report = mirror.may_report or not (site.path or world.is_compacted)
end

local function go_back(world, r, mirror, save)
  local site = mirror.source
  if not site.path or world.shape == "loop" then return false end
  world:kill(mirror)
  save(site)
  write(world, r, site)
  world:catch_up(mirror)
  assert(real.run(("rm -r '%s' && mv '%s.saved' '%s'"):format(site.path, site.path, site.path)))
  write(world, r, site)
  world:with(site, function(_, topic)
    for _ = 1, 15 do append(world, site, topic, "beat") end
    if world.is_compacted then assert(topic:roll() and topic:compact { force = true }) end
  end)
  mirror.may_report = mirror.may_report or not world.is_compacted
end

function events.roll_back(world, r, mirror)
  return go_back(world, r, mirror, function(site)
    assert(real.run(("cp -a '%s' '%s.saved'"):format(site.path, site.path)))
  end)
end

function events.restore(world, r, mirror)
  return go_back(world, r, mirror, function(site)
    world:with(site, function(store) assert(store:backup(site.path .. ".saved")) end)
  end)
end

local function lose_target(world, lose)
  if world.shape == "loop" then return false end
  for _, mirror in ipairs(world.mirrors) do
    world:catch_up(mirror)
    mirror.may_report = mirror.may_report or not world.is_compacted
  end
  lose()
end

function events.delete_target(world, _, mirror)
  return lose_target(world, function()
    world:with(mirror.target, function(store)
      assert(store:delete_topic(world.topic))
      assert(real.await(60, function() return not store:topic(world.topic) end))
    end)
    for _, each in ipairs(world.mirrors) do each.must_warn = nil end
  end)
end

-- As after a broker's power failure, while the progress topic has reached the disk.
function events.truncate_target(world)
  local file = ("%s/1/data/%s-0/%s.log"):format(real.DIR, world.topic, ("0"):rep(20))
  return world.shape == "up" and lose_target(world, function()
    real.broker("kill", 1)
    assert(real.run(("truncate -s %d '%s'"):format(math.floor(#disk.read(file) / 2), file)))
    real.restart(1)
    world.hub = real.open()
  end)
end

function events.give_target_retention(world, _, mirror)
  if not world.is_compacted or world.shape == "loop" then return false end
  world:catch_up(mirror)
  world:with(mirror.target, function(_, topic)
    assert(topic:alter { cleanup_policy = "delete", retention_ms = "7d" })
    assert(real.await(60, function() return topic:config()["cleanup.policy"] == "delete" end))
  end)
  mirror.must_warn = "warning"
end

return events
