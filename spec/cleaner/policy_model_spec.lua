-- On random logs, compares a script's dry run, its cleanup, a table and a view with a model of the
-- rows. SEED selects one log.
local Random = require "lifecycle.random"
local support = require "support"

local HOUR, KEYS = 3600000, 25
local CODECS = { "none", "gzip", "snappy", "lz4", "zstd" }
local RULE = [[local calls = 0 return { key = function(k)
  local row = k:json()
  if row and row.n %% 3 == 0 then return "delete", %s end
  if row then return "keep", %d end
end, %s }]]
local SEGMENT_RULES = {
  'segment = function(s) if s.base_offset < 10 then return "keep" end end',
  'segment = function() calls = calls + 1; if calls < 3 then return "delete" end end',
}

local function is_deleted(row) return row.n and row.n % 3 == 0 end

-- ------------------------------------------------------------------------------------------ writes

local function new_row(world)
  world.count, support.now = world.count + 1, support.now + world.random:int(1, HOUR)
  local key = "k" .. world.random:int(1, KEYS)
  if world.random:chance(0.1) then return key, { key = key } end
  if world.has_bad_rows and world.random:chance(0.1) then
    return key, { key = key, value = '{"n":"text"}', is_bad = true }
  end
  return key, { key = key, n = world.count, value = ('{"n":%d}'):format(world.count) }
end

local function write(world)
  local key, row = new_row(world)
  local topic, choice = world.topic, world.random:int(1, 3)
  if choice == 1 then
    assert(topic:append(key, row.value))
  elseif choice == 2 and row.value then
    local options = { compression = world.random:pick(CODECS) }
    assert(topic:append_batch({ { key = key, value = row.value } }, options))
  else
    local aborts = world.random:chance(0.3)
    world.store:transaction(function(tx)
      tx:append(topic, key, row.value)
      if aborts then tx:abort() end
    end)
    if aborts then return end
  end
  world.rows[key] = row
end

local function new_world(seed)
  local random = Random.new(seed)
  local grows = seed % 2 == 0
  local topic, store = support.topic {
    cleanup_policy = "compact", partitions = random:int(1, 3), segment_ms = "1000d",
    compression_type = random:pick { "producer", "producer", "zstd" }, delete_retention_ms = HOUR,
  }
  local world = { random = random, topic = topic, store = store, rows = {}, count = 0 }
  world.has_bad_rows = not grows and random:chance(0.5)
  for _ = 1, random:int(40, 150) do
    write(world)
    if random:chance(0.06) then assert(topic:roll "all") end
    if random:chance(0.01) then assert(topic:compact { force = true }) end
    if grows and random:chance(0.03) then
      assert(topic:alter { partitions = topic:partitions() + random:int(1, 2) })
    end
  end
  world.reach = random:pick { "nil", '"everywhere"', grows and '"everywhere"' or '"here"' }
  world.segment_rule = not grows and SEGMENT_RULES[random:int(1, 4)] or nil
  world.script = RULE:format(world.reach, random:int(1, 3), world.segment_rule or "")
  return world
end

-- ------------------------------------------------------------------------------------------ checks

local function all_records(topic)
  local list = {}
  for offset, key, value, _, _, p in topic:records { partition = "all" } do
    list[#list + 1] = { offset = offset, key = key, value = value, partition = p }
  end
  return list
end

--- Runs retention and a compaction, and returns what they did in the terms of a dry run.
local function clean(topic)
  local count = #all_records(topic)
  local retained, before, ends = assert(topic:retain()), all_records(topic), {}
  for p = 0, topic:partitions() - 1 do ends[p] = topic:latest(p) end
  local _, failure = topic:compact { force = true }
  local done = { segments = retained.segments, bytes = retained.bytes, records = count - #before }
  done.keys, done.compacted, done.has_failed = 0, #before, failure ~= nil
  for _, record in ipairs(all_records(topic)) do
    local is_new = record.offset >= ends[record.partition]
    if is_new then done.keys = done.keys + 1 else done.compacted = done.compacted - 1 end
  end
  return done
end

local function check_dry_run(world)
  local topic = world.topic
  local loss = assert(topic:explain { script = world.script }).loss
  assert(world.store:policy("rule", world.script) and topic:alter { policy_script = "rule" })
  local done = clean(topic)
  if loss.estimate and loss.estimate:find "partitions" then return end
  local predicted = { has_failed = loss.failure ~= nil }
  for field in pairs(done) do
    if field ~= "has_failed" then predicted[field] = loss[field] end
  end
  assert.same(done, predicted)
end

--- Whether a key has a value in several partitions, so that a plain "delete" may keep it.
local function has_several_values(topic, key)
  local values, count = {}, 0
  for _, _, value, _, _, p in topic:records { key = key } do values[p] = value end
  for _ in pairs(values) do count = count + 1 end
  return count > 1
end

local function check_rows(world, read)
  for key, row in pairs(world.rows) do
    local may_stay = world.reach == "nil" and has_several_values(world.topic, key)
    local expected = (may_stay or not is_deleted(row)) and row.value or nil
    assert.equal(expected, read(key), key)
  end
end

describe("a script's dry run, its cleanup, a table and a view agree", function()
  after_each(support.cleanup)

  local only = tonumber(os.getenv "SEED" or "")
  for seed = only or 1, only or 14 do
    it("with the seed " .. seed, function()
      local world = new_world(seed)
      local store, topic = world.store, world.topic
      if world.segment_rule == SEGMENT_RULES[2] then return check_dry_run(world) end
      local open_table = assert(store:table "t")
      local job = assert(store:job { group = "g", views = {
        copy = { from = "t", map = function(value) return value end },
      } })
      assert(job:wait())
      check_dry_run(world)
      for round = 1, 4 do
        assert(job:wait() and open_table:update() and topic:roll "all")
        support.now = support.now + 2 * HOUR
        clean(topic)
        if round == 2 then write(world) end
      end
      assert(job:wait() and open_table:update())
      local new_table, view = assert(store:table "t"), assert(store:kv("copy", { format = "json" }))
      for _, reader in ipairs { open_table, new_table, view } do
        check_rows(world, function(key) return (reader:get(key)) end)
      end
      assert(job:close())
    end)
  end
end)
