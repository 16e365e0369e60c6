-- A table that opens on a cluster reads only the last record of each key, and adds new keys in a
-- loop of its own. Random logs check both against the general paths.
local cluster_log = require("sediment.kafka.table").log
local real = require "kafka.real"

local SEEDS, RECORDS = 12, 400

local function generator(seed)
  local state = seed * 7919
  return function(n)
    state = state * 48271 % 2147483647
    return state % n
  end
end

-- With tombstones, empty values, headers, deadlines, stray keys and timestamps out of order.
local function write(topic, random, partitions, count)
  local keys, now = 1 + random(200), require("sediment").now()
  for i = 1, count do
    local value = ({ '{"n":' .. i .. "}", tostring(i), "false", '""' })[1 + random(5)]
    local options = { timestamp = now - random(5000) }
    if random(10) == 0 then options.partition = random(partitions) end
    if random(5) == 0 then options.headers = { { "number", tostring(i) } } end
    if value and random(8) == 0 then options.ttl = "1h" end
    assert(topic:append_async("k" .. random(keys), value, options))
  end
  assert(topic:flush())
end

local function last_records(topic, p)
  local all, last_offsets, list = {}, {}, {}
  for offset, key, value, timestamp, headers in topic:records { partition = p } do
    all[#all + 1] = { offset, key, value, timestamp, headers }
    if key then last_offsets[key] = offset end
  end
  for _, record in ipairs(all) do
    if last_offsets[record[2]] == record[1] then list[#list + 1] = record end
  end
  return list
end

-- The last record of each partition is private, but it is what detects a log that was rolled back.
local function state_of(state)
  local entries = {}
  for key in state:pairs() do entries[key] = { state:entry(key) } end
  return {
    count = state:count(), entries = entries, positions = state.positions, last = state.last,
  }
end

describe("a table that opens on a cluster", function()
  after_each(real.close_all)

  it("reads the last record of each key, in the order of offsets", function()
    for seed = 1, SEEDS do
      local topic = real.topic_of { partitions = 2 }
      assert(topic:append(nil, "no key", { partition = 0 }))
      write(topic, generator(seed), 2, seed == 1 and 0 or RECORDS)
      for p = 0, 1 do
        local reader, list = assert(cluster_log.reader(topic, p, 0, true)), {}
        assert.is_false(reader:next(0))
        for offset, key, value, timestamp, headers in function() return reader:next() end do
          list[#list + 1] = { offset, key, value, timestamp, headers }
        end
        assert.same(last_records(topic, p), list, "seed " .. seed)
        assert.is_nil((reader:next()))
        assert.equal(topic:latest(p), reader:position())
        reader:close()
      end
    end
  end)

  it("equals one with on_change, also after later records", function()
    for seed = 1, SEEDS do
      local random = generator(seed)
      local partitions, format = 2 + random(4), seed % 2 == 0 and "json" or nil
      local config = { cleanup_policy = "compact", partitions = partitions }
      local topic, store, name = real.topic_of(config)
      write(topic, random, partitions, RECORDS)
      local plain = assert(store:table(name, { format = format }))
      local observed = assert(store:table(name, { format = format, on_change = function() end }))
      assert.same(state_of(observed), state_of(plain), "seed " .. seed)
      write(topic, random, partitions, 20)
      assert(plain:update() and observed:update())
      assert.same(state_of(observed), state_of(plain), "seed " .. seed)
    end
  end)
end)
