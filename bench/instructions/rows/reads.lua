-- The rows that read a log.
local inputs = require "instructions.inputs"

local RECORDS, PAGE, SHORT_READS, TASKS = 4000, 50, 100, 200

local function new_log(store) return inputs.fill(assert(store:topic("t", {})), RECORDS) end

local function count(...)
  local records = 0
  for _, _, value in ... do
    if value then records = records + 1 end
  end
  return records
end

local function floor()
  local parts = {}
  for i = 1, RECORDS do parts[i] = inputs.key(i % inputs.KEYS + 1) .. inputs.value(i) end
  local read, records = require("probe").read, table.concat(parts)
  return function() return count(read, records, 0) end
end

local function scan()
  local topic = new_log(inputs.open())
  return function() return count(topic:records()) end
end

local function scan_empty()
  local topic = assert(inputs.open():topic("t", {}))
  return inputs.for_each_key(SHORT_READS, function() return count(topic:records()) == 0 end)
end

local function scan_for_key()
  local topic, key = new_log(inputs.open()), inputs.key(7)
  return function()
    assert(count(topic:records { key = key }) == RECORDS / inputs.KEYS)
    return RECORDS
  end
end

local function at_random_offsets(read)
  return function()
    local topic = new_log(inputs.open())
    return inputs.for_each_key(SHORT_READS, function()
      return read(topic, inputs.random(RECORDS - PAGE))
    end)
  end
end

local function record(topic, offset) return topic:record(offset) end

local function page(topic, offset)
  return count(topic:records { from = offset, to = offset + PAGE }) == PAGE
end

local function reverse_page(topic, offset)
  return count(topic:records { to = offset + PAGE, reverse = true, limit = PAGE }) == PAGE
end

local function consume(format)
  return function()
    local store, groups = inputs.open(), 0
    new_log(store)
    return function()
      groups = groups + 1
      local options = { topics = { "t" }, group = "g" .. groups, format = format }
      local consumer = assert(store:consumer(options))
      local records = 0
      for _ in consumer:records() do records = records + 1 end
      assert(records == RECORDS and consumer:close())
      return RECORDS
    end
  end
end

local function tasks()
  local store = inputs.open()
  new_log(store)
  local queue = assert(store:queue("t", { group = "g" }))
  return inputs.for_each_key(TASKS, function() return queue:ack(assert(queue:take())) end)
end

local function compaction()
  local store, topics = inputs.open(), {}
  for i, name in ipairs { "counted", "warm-up" } do
    topics[i] = inputs.fill(inputs.compacted_topic(store, name, 1), 5 * inputs.KEYS)
    assert(topics[i]:roll())
  end
  return function()
    local result = assert(table.remove(topics):compact { force = true })
    assert(result.records_written == inputs.KEYS)
    return 5 * inputs.KEYS
  end
end

return {
  { name = "read floor", per = "record", prepare = floor, is_floor = true },
  { name = "records", per = "record", beside = "read floor", prepare = scan },
  { name = "records, key", per = "record", beside = "records", prepare = scan_for_key },
  { name = "records, empty", per = "call", beside = "records", prepare = scan_empty },
  { name = "page of 50", per = "call", beside = "records", prepare = at_random_offsets(page) },
  { name = "page of 50, reverse", per = "call", beside = "page of 50",
    prepare = at_random_offsets(reverse_page) },
  { name = "record", per = "call", beside = "page of 50", prepare = at_random_offsets(record) },
  { name = "consumer", per = "record", beside = "records", prepare = consume() },
  { name = "consumer, JSON", per = "record", beside = "consumer", prepare = consume "json" },
  { name = "queue task", per = "task", beside = "transaction", prepare = tasks },
  { name = "compact", per = "record", beside = "write floor", prepare = compaction },
}
