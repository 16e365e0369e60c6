-- Copies that are kept by on_change and by watchers equal the table, however far they fall behind
-- and wherever they stop in between.
local of = require "state"
local random = require "lifecycle.random"
local support = require "support"

local SEEDS, STEPS = tonumber(os.getenv "FEED_SEEDS") or 22, 150

local function text_of(copy)
  return of.contents { pairs = function() return pairs(copy) end }
end

local function new_follower(store)
  local self = { called = {}, polled = {}, budget = math.huge }
  self.state = assert(store:table("t", {
    shared = true,
    on_change = function(key, value)
      self.called[key], self.budget = value, self.budget - 1
      if self.budget == 0 then error("pause", 0) end
    end,
  }))
  self.watcher = self.state:watch()
  for key, value in self.state:pairs() do self.polled[key] = value end
  return self
end

local function poll(self, count)
  for _ = 1, count do
    local key, value = self.watcher:poll(0)
    if not key then return assert(not value, value) end
    self.polled[key] = value
  end
end

local function check(self, store)
  poll(self, 1e9)
  assert(self.state:update())
  local expected = of.contents(assert(store:table "t"))
  assert.equal(expected, text_of(self.called))
  assert.equal(expected, text_of(self.polled))
end

local ACTIONS = {}

function ACTIONS.append(world, r)
  local keys = r:pick { 5, 30, 400 }
  for _ = 1, r:pick { 1, 3, 150 } do
    local options = r:chance(world.straying) and {
      partition = r:int(0, world.topic:partitions() - 1), timestamp = support.now - r:int(0, 50),
    } or nil
    support.now = support.now + 1
    assert(world.topic:append(r:int(1, keys), r:chance(0.55) and r:int(1, 1e6) or nil, options))
  end
end
ACTIONS.append_more = ACTIONS.append

function ACTIONS.apply(world) assert(world.writer:update()) end
function ACTIONS.purge(world, r) return r:chance(0.5) and support.purge(world.topic) end
function ACTIONS.maintain(world) assert(world.store:maintain()) end

function ACTIONS.drop(world, r)
  local p = r:int(0, world.topic:partitions() - 1)
  local before = r:int(world.topic:earliest(p), world.topic:latest(p))
  if r:chance(0.4) then assert(world.topic:delete_records(before, p)) end
end

function ACTIONS.grow(world, r)
  if world.straying == 0 or r:chance(0.8) then return end
  assert(world.topic:alter { partitions = world.topic:partitions() + 1 })
end

function ACTIONS.poll(world, r) poll(r:pick(world.followers), r:pick { 1, 10, 100 }) end

function ACTIONS.check(world, r)
  if r:chance(0.5) then check(r:pick(world.followers), world.store) end
end

function ACTIONS.interrupt(world, r)
  local follower = r:pick(world.followers)
  follower.budget = r:pick { 1, 10, 100 }
  local ok, failure = pcall(follower.state.update, follower.state)
  assert(ok or failure == "pause", failure)
  follower.budget = math.huge
end

function ACTIONS.join(world, r)
  if r:chance(0.2) then world.followers[r:int(1, 4)] = new_follower(r:pick(world.stores)) end
end

local NAMES = {}
for name in pairs(ACTIONS) do NAMES[#NAMES + 1] = name end
table.sort(NAMES)

describe("a copy of a shared table", function()
  after_each(support.cleanup)

  for seed = 1, SEEDS do
    it("equals it with seed " .. seed, function()
      local r = random.new(seed)
      local path, store, topic = support.begin {
        cleanup_policy = "compact,delete", delete_retention_ms = 0, retention_ms = -1,
      }
      local world = { store = store, topic = topic, straying = seed % 2 * 0.2, followers = {} }
      world.stores = { store, support.open(path, { readonly = true }) }
      for i = 4, 1, -1 do world.followers[i] = new_follower(world.stores[i > 2 and 2 or 1]) end
      world.writer = assert(store:table("t", { shared = true, ordered = seed % 3 == 0 }))
      for _ = 1, STEPS do ACTIONS[r:pick(NAMES)](world, r) end
      for _, follower in ipairs(world.followers) do check(follower, store) end
    end)
  end
end)
