-- Random histories of an event topic under a key function, with erasures, a named group and two
-- tables, against a model.
local Random = require "lifecycle.random"
local disk = require "disk"
local support = require "support"

local SEEDS, STEPS, KEYS = tonumber(os.getenv "SEEDS") or 8, 100, 12

local SCRIPT = [[return { segment = %s, key = function(k)
  if k:value() and k:value():sub(1, 6) == "closed" then return "delete" end
  local count = k.key:byte(-1) %% 4
  if count > 0 then return "keep", count end
end }]]

local function is_closed(record) return record.value and record.value:find "^closed" end

local function open(world)
  local seed = world.seed
  world.store = support.open(world.path, { clock = function() return world.now end })
  assert(world.store:policy("p", SCRIPT:format(seed % 3 == 0 and "function() end" or "nil")))
  world.topic = assert(world.store:topic("t", {
    partitions = #world.partitions, policy_script = "p", segment_bytes = 600 + seed % 5 * 2000,
    retention_groups = world.has_group and { "g" } or nil,
    compression_type = world.is_compressed and "lz4" or "producer",
  }))
  world.private = assert(world.store:table("t", { shared = false, snapshot = true }))
  world.shared = assert(world.store:table("t", { shared = true }))
end

-- Returns how many records it has removed.
local function filter(partition, stays)
  local before = partition.records
  partition.records = {}
  for _, record in ipairs(before) do
    if stays(record) then table.insert(partition.records, record) end
  end
  return #before - #partition.records
end

-- Returns how many records and keys a pass removes.
local function apply_script(partition, limit)
  local last, left, keys = {}, {}, 0
  for _, r in ipairs(partition.records) do
    if r.key then
      last[r.key], left[r.key] = r, (left[r.key] or 0) + (r.offset < limit and 1 or 0)
    end
  end
  for _, r in pairs(last) do
    if is_closed(r) and r.offset < limit then keys = keys + 1 end
  end
  local removed = filter(partition, function(r)
    if not r.key or r.offset >= limit then return true end
    if is_closed(last[r.key]) then return last[r.key].offset >= limit end
    local count = r.key:byte(-1) % 4
    left[r.key] = left[r.key] - 1
    return count == 0 or left[r.key] < count
  end)
  return removed, keys
end

local steps = {}

function steps.append(world, draw)
  for _ = 1, draw(1, 8) do
    local n = draw(0, KEYS)
    local key, p = n > 0 and "k" .. n or nil, n % #world.partitions
    local partition = world.partitions[p + 1]
    local value = ("%s<%d>%d"):format(draw(1, 8) == 1 and "closed" or "v", n, partition.log_end)
    if key and draw(1, 15) == 1 then value = nil end
    if draw(1, 6) == 1 then
      assert(world.store:transaction(function(tx)
        tx:append(world.topic, key, value, { partition = p })
      end))
    else
      assert(world.topic:append(key, value, { partition = p }))
    end
    table.insert(partition.records, { offset = partition.log_end, key = key, value = value })
    partition.log_end = partition.log_end + 1
  end
end

function steps.roll(world, draw) assert(world.topic:roll(draw(1, #world.partitions) - 1)) end

function steps.reopen(world)
  assert(world.store:close())
  open(world)
end

function steps.snapshot(world) world.private:snapshot() end -- A stale table refuses.

function steps.commit(world, draw)
  local consumer, offsets = assert(world.store:consumer { group = "g", topics = { "t" } }), {}
  for i, partition in ipairs(world.partitions) do
    partition.committed = draw(partition.committed, partition.log_end)
    offsets[i - 1] = partition.committed
  end
  assert(consumer:commit { t = offsets } and consumer:close())
end

function steps.erase(world, draw)
  local n = draw(1, KEYS)
  for _, partition in ipairs(world.partitions) do
    filter(partition, function(r) return r.key ~= "k" .. n end)
  end
  assert(world.topic:erase("k" .. n))
  if world.is_compressed then return end
  assert.equal(1, disk.run(("grep -rqF 'v<%d>' '%s'"):format(n, world.path)), "bytes are left")
end

function steps.maintain(world)
  local records, keys = 0, 0
  for _, partition in ipairs(world.partitions) do
    local limit = world.has_group and partition.committed or math.huge
    local removed, deleted = apply_script(partition, limit)
    records, keys = records + removed, keys + deleted
  end
  local loss = assert(world.topic:explain { set = {} }).loss
  assert.same({ records, keys }, { loss.compacted, loss.keys })
  local report = assert(world.store:maintain())
  assert.same({ 0, keys }, { report.failed, report.expired }, report.reason)
end

local MENU = {
  "append", "append", "append", "append", "append", "append", "append", "append", "roll", "reopen",
  "snapshot", "commit", "commit", "erase", "maintain", "maintain", "maintain",
}

local function check(world, updates_tables, where)
  local latest = {}
  for i, partition in ipairs(world.partitions) do
    local found = {}
    for offset, key, value in world.topic:records { partition = i - 1 } do
      table.insert(found, { offset = offset, key = key, value = value })
      if key then latest[key] = value end
    end
    assert.same(partition.records, found, where)
    assert.equal(partition.log_end, world.topic:latest(i - 1), where)
  end
  if not updates_tables then return end
  for _, tbl in ipairs { world.private, world.shared } do
    assert(tbl:update())
    local found = {}
    for n = 1, KEYS do found["k" .. n] = tbl:get("k" .. n) end
    assert.same(latest, found, where)
  end
end

describe("the keys of an event topic", function()
  after_each(support.cleanup)

  for seed = 1, SEEDS do
    it("follow the model with seed " .. seed, function()
      local random = Random.new(seed)
      local function draw(least, most) return random:int(least, most) end
      local world = {
        seed = seed, path = support.path(), now = 1700000000000, partitions = {},
        has_group = seed % 2 == 0, is_compressed = seed % 4 == 1,
      }
      for i = 1, draw(1, 3) do
        world.partitions[i] = { records = {}, log_end = 0, committed = 0 }
      end
      open(world)
      for i = 1, STEPS do
        local name = MENU[draw(1, #MENU)]
        world.now = world.now + draw(1, 100000)
        steps[name](world, draw)
        check(world, draw(1, 3) == 1, ("step %d, %s"):format(i, name))
      end
    end)
  end
end)
