-- Seeded histories under store.max.bytes. Maintenance must delete the oldest segments that may go,
-- exactly as planned, no more than it needs, and fail only if nothing else may go.
local core = require "sediment.core"
local scripts = require "scripts"
local support = require "support"

local SEGMENT, ROUNDS = 50000, 20
local VALUE = ("x"):rep(5000)
local HOLD = 'return { segment = function(s) if s.next_offset > %d then return "keep" end end }'
local KINDS = {
  a = { retention_bytes = "1GB" },
  b = { retention_bytes = "1GB", partitions = 2 },
  named = { retention_bytes = "1GB", retention_groups = { "g" } },
  held = { retention_bytes = "1GB", policy_script = "hold" },
  aged = { retention_ms = "999d" },
  kept = {},
  rows = { cleanup_policy = "compact,delete", retention_bytes = "1GB" },
}
local WRITTEN = { "a", "a", "a", "b", "b", "b", "named", "held", "aged", "kept", "rows" }

local function size_of(path)
  local sum = "awk '{ n += ($1 < $2 * 512 ? $1 : $2 * 512) } END { print n }'"
  local command = ("find '%s' -type f -printf '%%s %%b\\n' | %s"):format(path, sum)
  return tonumber((scripts.shell(command)))
end

local function begin()
  local path, store = support.begin()
  local world = { path = path, store = store, topics = {}, serial = 0 }
  world.yields_up_to = { a = math.huge, b = math.huge, named = 0, held = math.random(0, 120) }
  assert(store:policy("hold", HOLD:format(world.yields_up_to.held)))
  assert(store:set_defaults { segment_bytes = SEGMENT })
  for name, config in pairs(KINDS) do world.topics[name] = assert(store:topic(name, config)) end
  assert(store:maintain())
  world.limit = size_of(path) + math.random(1000, 3000) * 1000
  assert(store:set_defaults { store_max_bytes = world.limit })
  return world
end

local function write(world)
  for _ = 1, math.random(6) do
    local topic = world.topics[WRITTEN[math.random(#WRITTEN)]]
    for _ = 1, math.random(40) do
      support.now, world.serial = support.now + 1, world.serial + 1
      assert(topic:append("k" .. world.serial, VALUE))
    end
  end
  if math.random(3) > 1 then return end
  local consumer = assert(world.store:consumer { group = "g", topics = { "named" } })
  local offset = math.random(world.yields_up_to.named, world.topics.named:latest())
  assert(consumer:commit { named = { [0] = offset } } and consumer:close())
  world.yields_up_to.named = offset
end

local function list_segments(world)
  local list = {}
  for name, topic in pairs(world.topics) do
    for i, partition in ipairs(assert(topic:explain()).partitions) do
      for k, segment in ipairs(partition.segments) do
        local is_closed = k < #partition.segments
        segment.topic, segment.partition = topic, i - 1
        segment.may_go = is_closed and segment.next_offset <= (world.yields_up_to[name] or -1)
        list[#list + 1] = segment
      end
    end
  end
  return list
end

--- Returns the records that were deleted, and whether the limit was unreachable.
local function maintain(world)
  for _, topic in pairs(world.topics) do
    for p = 0, topic:partitions() - 1 do assert(topic:flush(p)) end
  end
  local segments, planned = list_segments(world), 0
  for _, cut in ipairs(core.limit_plan(world.store).cuts) do planned = planned + cut.records end
  local report = assert(world.store:maintain())
  local newest_gone, oldest_left, deleted = 0, math.huge, 0
  for _, s in ipairs(segments) do
    if s.base_offset < s.topic:earliest(s.partition) then
      assert(s.may_go, "a protected segment was deleted")
      newest_gone, deleted = math.max(newest_gone, s.max_timestamp), deleted + s.records
    elseif s.may_go then
      oldest_left = math.min(oldest_left, s.max_timestamp)
    end
  end
  local size = size_of(world.path)
  assert(newest_gone < oldest_left, "an older segment remains")
  assert(math.abs(planned - deleted) <= SEGMENT / #VALUE, "the plan was wrong")
  assert(deleted == 0 or size > world.limit - 1.5 * SEGMENT, "too much was deleted")
  if report.failed == 0 then
    assert(size <= world.limit + 1000, "the store is too large, in silence")
  else
    assert.matches("store.max.bytes", report.reason)
    assert(oldest_left == math.huge and size > world.limit, "it gave up too early")
  end
  return deleted, report.failed > 0
end

describe("a store under store.max.bytes", function()
  after_each(support.cleanup)

  it("loses only the oldest segments that may go", function()
    local deleted, unreachable = 0, 0
    for seed = 1, 5 do
      math.randomseed(seed)
      local world = begin()
      for _ = 1, ROUNDS do
        write(world)
        local is_done, records, has_failed = pcall(maintain, world)
        assert(is_done, ("seed %d: %s"):format(seed, tostring(records)))
        deleted, unreachable = deleted + records, unreachable + (has_failed and 1 or 0)
      end
      support.cleanup()
    end
    assert(deleted > 0 and unreachable > 0, "the histories must reach both outcomes")
  end)
end)
