-- Seeded histories in which new groups cache a compacted topic, and restart after every poll or
-- stay open. At the end each cache must equal the rows, so no group may have missed a deletion
-- without `resync`.
local Random = require "lifecycle.random"
local support = require "support"

local START, SEEDS, ROUNDS = support.now, 10, 3

-- It purges the tombstones of k1 to k4 late, after those of other keys have raised the floor.
local KEEPS_HISTORY = [[return { key = function(k)
  if tonumber(k.key:sub(2)) <= 4 and k.age < 3 * 86400000 then return "keep" end
end }]]

local History = {}
History.__index = History

function History.new(seed, counts, stays_open)
  local store = support.open()
  assert(store:policy("history", KEEPS_HISTORY))
  local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
  local history = { store = store, topic = topic, rows = {}, caches = {}, groups = {} }
  history.seed, history.random, history.counts = seed, Random.new(seed), counts
  history.open = stays_open and {}
  return setmetatable(history, History)
end

function History:write(count)
  for _ = 1, count do
    local key = "k" .. self.random:int(1, 12)
    self.rows[key] = self.random:chance(0.6) and tostring(self.topic:latest()) or nil
    assert(self.topic:append(key, self.rows[key]))
  end
end

function History:read(group, max)
  local consumer = self.open and self.open[group]
    or assert(self.store:consumer { group = group, topics = { "t" } })
  local committed = consumer:committed("t", 0)
  local records, message, code = consumer:poll { max = max }
  if code == "resync" then
    self.caches[group] = {}
    self.counts.resyncs = self.counts.resyncs + 1
    assert(consumer:seek("t", 0, "earliest"))
    records, message = consumer:poll { max = max }
  elseif committed and committed <= self.topic:stats().partitions[0].purge_floor then
    self.counts.resumed_below_floor = self.counts.resumed_below_floor + 1
  end
  for _, record in ipairs(assert(records, message)) do
    self.caches[group][record.key] = record.value
  end
  assert(consumer:commit())
  if self.open then
    self.open[group] = consumer
  else
    assert(consumer:close())
  end
end

function History:add_group()
  local group = "g" .. #self.groups + 1
  table.insert(self.groups, group)
  self.caches[group] = {}
  self:read(group, self.random:int(1, 4))
end

-- Most writes come first. A late purge can go unnoticed only while the floor does not rise.
function History:run_round(scripts)
  local random = self.random
  assert(self.topic:alter { policy_script = random:pick(scripts) })
  self:write(random:int(8, 24))
  for _ = 1, random:int(1, 6) do
    support.purge(self.topic)
    self:add_group()
    if random:chance(0.15) then self:write(1) end
    if random:chance(0.5) then self:read(random:pick(self.groups), random:int(1, 3)) end
  end
  for _, group in ipairs(self.groups) do
    self:read(group, 1000)
    assert.same(self.rows, self.caches[group], ("seed %d, group %s"):format(self.seed, group))
  end
end

describe("new groups in random histories", function()
  after_each(function()
    support.cleanup()
    support.now = START
  end)

  local function run(scripts, stays_open)
    local counts = { resyncs = 0, resumed_below_floor = 0 }
    for seed = 1, SEEDS do
      local history = History.new(seed, counts, stays_open)
      for _ = 1, ROUNDS do history:run_round(scripts) end
      assert(history.store:close())
    end
    return counts
  end

  it("miss no deletion, and resume below the purge floor", function()
    assert.is_true(run { "" }.resumed_below_floor > SEEDS)
  end)

  it("miss no deletion under a policy script", function()
    assert.is_true(run { "history" }.resyncs > SEEDS)
  end)

  it("miss no deletion if a policy script is added and removed", function()
    local counts = run { "", "history" }
    assert.is_true(counts.resyncs > SEEDS and counts.resumed_below_floor > SEEDS)
  end)

  it("miss no deletion if they stay open", function()
    assert.is_true(run({ "", "history", "history" }, true).resyncs > SEEDS)
  end)
end)
