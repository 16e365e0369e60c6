-- After any history of a fleet, each target equals its source, or a mirror has reported the loss.
-- Only events that destroy records excuse a report. spec/kafka/fleet runs this.
local Random = require "lifecycle.random"
local World = require "kafka.fleets.world"
local events = require "kafka.fleets.events"
local real = require "kafka.real"

local FIRST = tonumber(os.getenv "SEED" or "") or 1
local COUNT = tonumber(os.getenv "FLEET_HISTORIES" or "") or 4

local SHAPES = { "up", "down", "up", "loop" }
local ROUTINE = { "write", "follow", "kill", "outage", "compressible", "add_partition" }
local RARE = {
  "reload", "reload", "roll_back", "roll_back", "restore", "delete_target", "delete_target",
  "give_target_retention", "truncate_target",
}

local function label(value) return value:match "^%S+" end

local function state_of(world, site, prefix)
  return world:with(site, function(store)
    local values, state = {}, assert(store:table(world.topic))
    for key, value in state:pairs { prefix = prefix } do values[key] = label(value) end
    state:close()
    return values
  end)
end

-- How often a site has each value of a source.
local function counts_of(world, site, source)
  return world:with(site, function(_, topic)
    local counts = {}
    for p = 0, topic:partitions() - 1 do
      for _, _, value in topic:records { partition = p } do
        value = value and label(value)
        if source.loaded[value] then counts[value] = (counts[value] or 0) + 1 end
      end
    end
    return counts
  end)
end

local function check(world, mirror, has_succeeded)
  local source, said = mirror.source, world:said(mirror)
  local is_excused = mirror.may_report and said:find "has lost records"
  assert(has_succeeded or is_excused, "the mirror has failed")
  assert(not mirror.must_warn or said:find(mirror.must_warn), "the mirror has not warned")
  local held = counts_of(world, source, source)
  for value, count in pairs(held) do assert(count == 1, value .. " has returned to its source") end
  if world.is_compacted then
    local expected = state_of(world, source, source.id)
    return assert.same(expected, state_of(world, mirror.target, source.id))
  end
  local arrived = counts_of(world, mirror.target, source)
  for value, count in pairs(arrived) do
    assert(count <= source.loaded[value], value .. " has arrived twice")
  end
  for value in pairs(held) do assert(arrived[value] or is_excused, value .. " has not arrived") end
end

local function play(world, r, story)
  for _, mirror in ipairs(world.mirrors) do events.write(world, r, mirror) end
  for i = 1, 5 do
    local name, mirror = r:pick(i % 2 == 0 and RARE or ROUTINE), r:pick(world.mirrors)
    story[#story + 1] = name .. " " .. mirror.source.id
    if events[name](world, r, mirror) == false then story[#story] = nil end
  end
  for _, mirror in ipairs(world.mirrors) do world:kill(mirror) end
  -- A later mirror ends the open transaction of its killed predecessor, or may return records.
  for round = 1, #world.mirrors do
    for _, mirror in ipairs(world.mirrors) do
      local has_succeeded = world:catch_up(mirror)
      if round == #world.mirrors then check(world, mirror, has_succeeded) end
    end
  end
end

describe("a fleet of mirrors", function()
  after_each(real.close_all)

  for seed = FIRST, FIRST + COUNT - 1 do
    it("converges or reports, with seed " .. seed, function()
      local r, story = Random.new(seed), {}
      local world = World.new(SHAPES[seed % #SHAPES + 1], {
        cleanup_policy = r:pick { "compact", "compact", "delete" }, partitions = r:int(1, 2),
        compression_type = r:pick { "zstd", false } or nil,
      })
      local ok, failure = pcall(play, world, r, story)
      local lines = { world.shape, world.config.cleanup_policy, table.concat(story, ", ") }
      for _, mirror in ipairs(world.mirrors) do lines[#lines + 1] = world:said(mirror) end
      world:close()
      assert(ok, tostring(failure) .. "\n" .. table.concat(lines, "\n"))
    end)
  end
end)
