-- Reading a backlog from a real broker, which takes the bulk paths; spec/kafka/cluster runs this.
local disk = require "disk"
local real = require "kafka.real"

local PARTITIONS, COUNT, START_MS = 3, 6000, os.time() * 1000

local function record_at(offset)
  local value = offset % 1500 == 7 and ("x"):rep(600000) or "value " .. offset
  return {
    key = offset % 5 > 0 and "key " .. offset or nil,
    value = offset % 11 > 0 and value or nil,
    headers = offset % 13 == 0 and { { "a", tostring(offset) }, { "null" } } or nil,
    timestamp = START_MS + offset,
  }
end

local function filled()
  local topic, store, name = real.topic_of { partitions = PARTITIONS }
  for p = 0, PARTITIONS - 1 do
    for first = 0, COUNT - 1, 1000 do
      local batch = {}
      for i = 1, 1000 do batch[i] = record_at(first + i - 1) end
      assert(topic:append_batch(batch, { partition = p }))
    end
  end
  return store, name
end

local function checker(name)
  local positions = { [0] = 0, 0, 0 }
  return positions, function(record)
    local p = record.partition
    local expected = record_at(positions[p])
    expected.topic, expected.partition, expected.offset = name, p, positions[p]
    assert.same(expected, record)
    positions[p] = positions[p] + 1
  end
end

local function threads()
  return tonumber(disk.read("/proc/self/status"):match "Threads:%s*(%d+)")
end

describe("a backlog in a cluster", function()
  after_each(real.close_all)

  it("leaves no thread when the store closes with unfinished iterators", function()
    local before = threads()
    local store, name = filled()
    local iterators = {}
    for p = 0, PARTITIONS - 1 do
      iterators[p] = assert(store:topic(name)):records { partition = p }
      for offset = 0, 2000 do assert.equal(offset, (iterators[p]())) end
    end
    assert(store:close())
    assert.is_true(real.await(60, function() return threads() <= before end))
    assert.error_matches(iterators[0], "use after close")
  end)

  for _, grouped in ipairs { false, true } do
    local who = grouped and "a member" or "a consumer without a group"

    it(("reaches %s in order, through polls and loops"):format(who), function()
      local store, name = filled()
      local consumer = assert(store:consumer { topics = { name }, group = grouped and name or nil })
      local positions, check = checker(name)
      for _, max in ipairs { 1, 17, 500, 5000 } do
        for _, record in ipairs(assert(consumer:poll { max = max })) do check(record) end
      end
      for record in consumer:records() do check(record) end
      assert.same({ [0] = COUNT, COUNT, COUNT }, positions)
    end)

    it(("leaves no thread when %s closes halfway"):format(who), function()
      local before = threads()
      local store, name = filled()
      local consumer = assert(store:consumer { topics = { name }, group = grouped and name or nil })
      local count = 0
      while count < COUNT do count = count + #assert(consumer:poll()) end
      assert(consumer:close() and store:close())
      assert.is_true(real.await(60, function() return threads() <= before end))
    end)
  end
end)
