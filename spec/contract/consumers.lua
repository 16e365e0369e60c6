-- Consumers: what they are given, where they begin and go on, commits.
local contract = require "contract.store"
local logged = require "logged"
local support = require "support"

local fails, raised, drain = contract.fails, support.raised, contract.drain

local function filled(partitions, n)
  local topic, store, name = contract.topic { partitions = partitions or 3 }
  for i = 1, n or 30 do topic:append("k" .. i, "v" .. i, { partition = i % (partitions or 3) }) end
  return topic, store, name
end

-- Without a group, and with one of its own.
local function each_kind(f)
  f(nil)
  f(contract.fresh "g")
end

it("give records with all that belongs to them, each once, in order in each partition", function()
  local topic, store, name = contract.topic { partitions = 2 }
  topic:append("k", "v", { partition = 1, timestamp = 12345, headers = { { "a", "b" } } })
  topic:append("gone", nil, { partition = 1, timestamp = 5 })
  for i = 0, 9 do topic:append("k", "v" .. i, { partition = 0 }) end
  each_kind(function(group)
    local consumer = assert(store:consumer { topics = { name }, group = group })
    local at = { [0] = 0, 0 }
    for _, r in ipairs(drain(consumer, 4)) do
      assert.equal(at[r.partition], r.offset)
      at[r.partition] = r.offset + 1
      if r.key == "gone" then assert.same({ topic = name, partition = 1, offset = 1, key = "gone", timestamp = 5 }, r) end
      if r.headers then
        assert.same({ topic = name, partition = 1, offset = 0, key = "k", value = "v", timestamp = 12345, headers = { { "a", "b" } } }, r)
      end
    end
    assert.same({ [0] = 10, 2 }, at)
    assert.same({}, consumer:poll())
    assert.same({}, consumer:poll { max = 0 })
    consumer:close()
  end)
end)

it("tell their name, and are closed more than once", function()
  local _, store, name = filled(1, 1)
  local consumer = assert(store:consumer { topics = { name } })
  assert.equal("sediment.consumer (no group)", tostring(consumer))
  assert.is_true(consumer:close())
  assert.is_true(consumer:close())
  assert.equal("sediment.consumer (closed)", tostring(consumer))
  assert.matches("use after close: the consumer is closed", raised(consumer.poll, consumer))
end)

it("read several topics", function()
  local _, store, one = filled(1, 2)
  local two = contract.fresh()
  assert(store:topic(two, {})):append("k", "v")
  each_kind(function(group)
    local consumer, seen = assert(store:consumer { topics = { one, two }, group = group }), {}
    for _, r in ipairs(drain(consumer)) do seen[r.topic] = (seen[r.topic] or 0) + 1 end
    assert.same({ [one] = 2, [two] = 1 }, seen)
    assert.same({ total = 0, topics = { [one] = { [0] = 0 }, [two] = { [0] = 0 } } }, consumer:lag())
    consumer:close()
  end)
end)

it("stand where they were put", function()
  local topic, store, name = filled()
  each_kind(function(group)
    local consumer = assert(store:consumer { topics = { name }, group = group })
    assert.equal(30, consumer:lag().total)
    assert.equal(30, #drain(consumer, 7))
    assert.equal(0, consumer:lag().total)
    assert.same({ [name] = { 0, 1, 2 } }, consumer:assignment())
    assert.equal(topic:latest(1), consumer:position(name, 1))
    assert.is_true(consumer:seek(name, 1, "earliest"))
    assert.equal(10, consumer:lag().topics[name][1])
    assert.equal(10, #drain(consumer))
    assert.is_true(consumer:seek(name, 1, 4))
    assert.equal(4, consumer:position(name, 1))
    assert.equal(4, assert(consumer:poll { max = 1 })[1].offset)
    assert.is_true(consumer:seek(name, 1, "latest"))
    assert.same({}, drain(consumer))
    assert.is_true(consumer:seek(name, 2, { time = 0 }))
    assert.equal(10, #drain(consumer))
    for _, p in ipairs { 9, -1, 2 ^ 31, 2 ^ 40 } do fails("unknown_partition", consumer:seek(name, p, 0)) end
    fails("unknown_topic", consumer:position "nope")
    consumer:close()
  end)
end)

it("pause and resume", function()
  local _, store, name = filled()
  each_kind(function(group)
    local consumer = assert(store:consumer { topics = { name }, group = group })
    assert.is_true(consumer:pause(name, 1))
    assert.equal(20, #drain(consumer))
    assert.is_true(consumer:resume(name, 1))
    for _, record in ipairs(drain(consumer)) do assert.equal(1, record.partition) end
    assert.equal(10, consumer:position(name, 1))
    consumer:close()
  end)
end)

it("go on where they stand after any history of seeks, pauses and polls", function()
  each_kind(function(group)
    local topic, store, name = filled(2, 20)
    local consumer = assert(store:consumer { topics = { name }, group = group })
    contract.wander(consumer, topic, name)
    consumer:close()
  end)
end)

it("resume where they were sought before the pause, and at a commit", function()
  local _, store, name = filled(1, 10)
  local group = contract.fresh "g"
  for _, to in ipairs { 7, false } do
    local consumer = assert(store:consumer { topics = { name }, group = group })
    if to then
      drain(consumer)
      assert(consumer:seek(name, 0, to))
      assert(consumer:commit())
    end
    assert(consumer:pause(name, 0))
    assert(consumer:resume(name, 0))
    assert.equal(3, #drain(consumer))
    consumer:close()
  end
end)

it("wait for what comes", function()
  local _, store, name = filled(2, 2)
  each_kind(function(group)
    local consumer = assert(store:consumer { topics = { name }, group = group })
    drain(consumer)
    assert.same({}, consumer:poll { timeout_ms = 50 })
    contract.start([[
      assert(store:topic(name)):append("late", "v", { partition = 1 })
      store:close()]], name)
    assert.equal("late", assert(consumer:poll { timeout_ms = 30000 })[1].key)
    consumer:close()
  end)
end)

it("are told that their topic was deleted, and close", function()
  local _, store, name = filled(2)
  local plain = assert(store:consumer { topics = { name } })
  local member = assert(store:consumer { topics = { name }, group = contract.fresh "g" })
  local silent = assert(store:consumer { topics = { name }, group = contract.fresh "g" })
  for _, consumer in ipairs { plain, member } do drain(consumer) end
  assert(contract.open():delete_topic(name))
  for _, consumer in ipairs { plain, member } do
    contract.await(function() return select(3, consumer:poll { timeout_ms = 500 }) == "unknown_topic" end)
  end
  for _, consumer in ipairs { plain, member, silent } do assert.is_true(consumer:close()) end
end)

describe("begin", function()
  it("anew in a topic that was deleted and made again, with as many partitions or fewer", function()
    for partitions = 1, 2 do
      each_kind(function(group)
        local _, store, name = filled(2, 6)
        local consumer, other = assert(store:consumer { topics = { name }, group = group }), contract.open()
        drain(consumer)
        assert(other:delete_topic(name))
        contract.await(function() return select(3, consumer:poll { timeout_ms = 500 }) == "unknown_topic" end)
        fails("unknown_topic", consumer:poll())
        local topic = assert(other:topic(name, { partitions = partitions }))
        for i = 1, 5 do topic:append("k", "new" .. i, { partition = 0 }) end
        assert.equal(5, #drain(consumer))
        assert.is_true(consumer:close())
      end)
    end
  end)

  it("at the log start", function()
    local _, store, name = filled(2)
    each_kind(function(group)
      local consumer = assert(store:consumer { topics = { name }, group = group, auto_offset_reset = "earliest" })
      assert.equal(0, consumer:position(name, 0))
      assert.equal(30, #drain(consumer))
      consumer:close()
    end)
  end)

  it("at the end", function()
    local topic, store, name = filled(2)
    each_kind(function(group)
      local consumer = assert(store:consumer { topics = { name }, group = group, auto_offset_reset = "latest" })
      assert.same({}, consumer:poll())
      assert.equal(topic:latest(0), consumer:position(name, 0))
      topic:append("new", "v", { partition = 0 })
      assert.equal("new", assert(consumer:poll { timeout_ms = 10000 })[1].key)
      consumer:close()
    end)
  end)

  it("at the start of a partition that was added since, without a group", function()
    local topic, store, name = filled(1, 3)
    local consumer = assert(store:consumer { topics = { name } })
    drain(consumer)
    assert(topic:alter { partitions = 2 })
    topic:append("new", "v", { partition = 1 })
    assert.equal(0, assert(consumer:position(name, 1)))
    assert.equal("new", drain(consumer)[1].key)
    consumer:close()
  end)

  it("nowhere, until a seek", function()
    local _, store, name = filled(2)
    each_kind(function(group)
      local consumer = assert(store:consumer { topics = { name }, group = group, auto_offset_reset = "none" })
      assert.matches("the log spans 0 to 15; call seek%(%) to choose a position", fails("offset_out_of_range", consumer:poll()))
      fails("offset_out_of_range", consumer:poll())
      assert(consumer:pause(name, 0) and consumer:resume(name, 0))
      for p = 0, 1 do assert.is_true(consumer:seek(name, p, "earliest")) end
      assert.equal(30, #drain(consumer))
      assert.is_true(consumer:seek(name, 0, 1000))
      assert.matches("offset 1000 is out of range; the log spans 0 to 15", contract.await(function()
        local _, message, code = consumer:poll()
        return code == "offset_out_of_range" and message
      end))
      assert.is_true(consumer:seek(name, 0, 14))
      assert.equal(1, #drain(consumer))
      consumer:close()
    end)
  end)

  it("anew when retention was faster", function()
    local topic, store, name = filled(1, 10)
    local group = contract.fresh "g"
    local consumer = assert(store:consumer { topics = { name }, group = group })
    assert.is_true(consumer:commit { [name] = { [0] = 2 } })
    consumer:close()
    topic:delete_records(5)
    local options = { topics = { name }, group = group, auto_offset_reset = "earliest" }
    consumer = assert(store:consumer(options))
    assert.equal(5, drain(consumer)[1].offset)
    consumer:close()
  end)
end)

describe("with a group", function()
  it("go on where it has committed", function()
    local topic, store, name = filled()
    local group = contract.fresh "g"
    local consumer = assert(store:consumer { topics = { name }, group = group })
    assert.equal("sediment.consumer (" .. group .. ")", tostring(consumer))
    local list = drain(consumer)
    assert.equal(30, #list)
    assert.is_nil((consumer:committed(name, 0)))
    assert.is_true(consumer:commit(list[1]))
    assert.equal(list[1].offset + 1, (consumer:committed(name, list[1].partition)))
    assert.is_true(consumer:commit())
    assert.same({ 10, "" }, { consumer:committed(name, 0) })
    assert.is_true(consumer:commit(nil, { sync = true }))
    assert.is_true(consumer:commit { [name] = { [1] = { offset = 2, metadata = "why" } } })
    assert.same({ 2, "why" }, { consumer:committed(name, 1) })
    assert.is_true(consumer:close())
    topic:append("k", "v", { partition = 2 })
    local second = assert(store:consumer { topics = { name }, group = group })
    assert.equal(2, second:position(name, 1))
    local count = { [0] = 0, 0, 0 }
    for _, record in ipairs(drain(second)) do count[record.partition] = count[record.partition] + 1 end
    assert.same({ [0] = 0, 8, 1 }, count)
    second:close()
  end)

  it("commit nothing by themselves, and each group its own", function()
    local _, store, name = filled(1, 3)
    local group = contract.fresh "g"
    for _ = 1, 2 do
      local consumer = assert(store:consumer { topics = { name }, group = group })
      assert.equal(3, #drain(consumer))
      consumer:close()
    end
    local other = assert(store:consumer { topics = { name }, group = contract.fresh "g" })
    drain(other)
    assert.is_true(other:commit())
    other:close()
    local consumer = assert(store:consumer { topics = { name }, group = group })
    assert.equal(3, #drain(consumer))
    consumer:close()
  end)

  it("commit as they iterate", function()
    local _, store, name = filled(1)
    local group, n = contract.fresh "g", 0
    local consumer = assert(store:consumer { topics = { name }, group = group })
    for _ in consumer:records { commit_every = 10 } do
      n = n + 1
      if n == 25 then break end
    end
    assert.equal(20, (consumer:committed(name)))
    consumer:close()
    n = 0
    consumer = assert(store:consumer { topics = { name }, group = group })
    for _ in consumer:records { commit_every = 3 } do n = n + 1 end
    assert.equal(10, n)
    assert.equal(30, (consumer:committed(name)))
    consumer:close()
  end)
end)

describe("that reuse one record table", function()
  -- Neighbors differ in which of key, value and headers they have.
  local function record_at(name, p, offset)
    return {
      topic = name, partition = p, offset = offset, timestamp = 1000 + offset,
      key = offset % 3 > 0 and ("k"):rep(offset % 4) or nil,
      value = offset % 5 > 0 and "v" .. offset or nil,
      headers = offset % 7 == 0 and { { "h", tostring(offset) } } or nil,
    }
  end

  local function varied(count)
    local topic, store, name = contract.topic { partitions = 2, retention_ms = -1 }
    for p = 0, 1 do
      local batch = {}
      for offset = 0, count - 1 do
        local r = record_at(name, p, offset)
        batch[offset + 1] = { key = r.key, value = r.value, headers = r.headers, timestamp = r.timestamp }
      end
      assert(topic:append_batch(batch, { partition = p }))
    end
    return assert(store:consumer { topics = { name }, group = contract.fresh "g" }), name
  end

  it("leave no field of the previous record, even one that the loop has changed", function()
    local consumer, name = varied(700)
    local at, first = { [0] = 0, 0 }, nil
    for record in consumer:records { reuse = true, commit_every = 300 } do
      local p = record.partition
      first = first or record
      assert(rawequal(first, record))
      assert.same(record_at(name, p, at[p]), record)
      at[p] = at[p] + 1
      if at[p] == 650 then assert.equal(0, ((consumer:committed(name, 0) or 0) + (consumer:committed(name, 1) or 0)) % 300) end
      if at[p] % 11 == 0 then
        for _, field in ipairs { "topic", "partition", "offset", "timestamp", "key", "value", "headers" } do record[field] = false end
      end
    end
    assert.same({ 700, 700 }, { consumer:committed(name, 0), (consumer:committed(name, 1)) })
    assert.matches("reuse: boolean expected", raised(consumer.records, consumer, { reuse = 1 }))
    consumer:close()
  end)

  it("commit, seek, pause and poll from the record in hand", function()
    local consumer, name = varied(2500)
    local at, paused, count = { [0] = 0, 0 }, nil, 0
    local function take(record)
      assert(record.offset == at[record.partition] and record.partition ~= paused)
      at[record.partition] = record.offset + 1
    end
    local steps = {
      function(p) assert.equal(at[p], consumer:position(name, p)) end,
      function(p) assert.same({ true, at[p] }, { consumer:commit(), (consumer:committed(name, p)) }) end,
      function(p, record) assert.same({ true, at[p] }, { consumer:commit(record), (consumer:committed(name, p)) }) end,
      function(p)
        at[p] = math.max(0, at[p] - 5)
        assert(consumer:seek(name, p, at[p]))
      end,
      function() for _, record in ipairs(assert(consumer:poll { max = 3 })) do take(record) end end,
      function() take(consumer:records { reuse = true }()) end,
      function(p) paused = assert(consumer:pause(name, p)) and p end,
    }
    repeat
      if paused then paused = assert(consumer:resume(name, paused)) and nil end
      for record in consumer:records { reuse = true } do
        take(record)
        count = count + 1
        if count % 173 == 0 and count <= 173 * #steps then steps[math.floor(count / 173)](record.partition, record) end
      end
    until not paused
    assert.same({ [0] = 2500, 2500 }, at)
    consumer:close()
  end)
end)

it("are told mistakes with the same words", function()
  local _, store, name = filled(1, 1)
  fails("unknown_topic", store:consumer { topics = { contract.fresh() } })
  if contract.has "skipping of damage" then assert(store:consumer { topics = { name }, on_corrupt = "skip" })
  else fails("unsupported", store:consumer { topics = { name }, on_corrupt = "skip" }) end
  local function refuses(what, f, ...) assert.matches(what, raised(f, ...)) end
  refuses("topics: table expected, got string", store.consumer, store, { topics = "x" })
  refuses("topics: a list of names expected", store.consumer, store, {})
  refuses("unknown option 'foo'", store.consumer, store, { topics = { name }, foo = 1 })
  refuses("auto_offset_reset: \"earliest\", \"latest\" or \"none\" expected", store.consumer, store,
    { topics = { name }, auto_offset_reset = "x" })
  refuses("group: a name expected", store.consumer, store, { topics = { name }, group = "" })
  local consumer = assert(store:consumer { topics = { name } })
  refuses("this consumer has no group", consumer.commit, consumer)
  refuses("commit_every: this consumer has no group", consumer.records, consumer, { commit_every = 1 })
  refuses("unknown option 'most'", consumer.poll, consumer, { most = 1 })
  refuses("topic: string expected", consumer.position, consumer)
  refuses("an offset, \"earliest\", \"latest\" or {time = ms} expected", consumer.seek, consumer, name, 0, "middle")
  refuses("call it with ':'", consumer.poll)
end)

it("log once the records that were deleted before they were read", function()
  each_kind(function(group)
    local topic, store, name = filled(1, 2)
    local options = { topics = { name }, group = group, auto_offset_reset = group and "earliest" }
    local consumer = assert(store:consumer(options))
    local function delete_before(offset)
      while topic:latest() <= offset do assert(topic:append("k", "v")) end
      assert(topic:delete_records(offset))
      contract.settle(store)
    end
    local lines = logged(function()
      assert.equal(2, #drain(consumer))
      -- A local reader that stayed open could still return the records.
      assert(consumer:seek(name, 0, 2) and consumer:pause(name, 0))
      delete_before(5)
      assert(consumer:resume(name, 0))
      assert.equal(1, #drain(consumer))
      if not group then return end
      assert(consumer:commit() and consumer:close())
      delete_before(9)
      consumer = assert(store:consumer(options))
      assert.equal(1, #drain(consumer))
    end)
    assert.equal(group and 2 or 1, #lines)
    assert.matches(name .. "-0: offsets 2 to 4 were deleted", lines[1], 1, true)
    if group then assert.matches("offsets 6 to 8 were deleted before group", lines[2]) end
    assert(consumer:close())
  end)
end)

it("log nothing if they begin or seek after deleted records", function()
  each_kind(function(group)
    local topic, store, name = filled(1, 9)
    assert(topic:delete_records(2))
    contract.settle(store)
    assert.same({}, logged(function()
      local consumer = assert(store:consumer { topics = { name }, group = group })
      assert.equal(2, assert(consumer:poll { max = 1 })[1].offset)
      assert(topic:delete_records(5) and consumer:seek(name, 0, 7))
      assert.equal(2, #drain(consumer))
      assert(consumer:close())
    end))
  end)
end)

it("log such deleted records once, even if a loop finds none after them", function()
  local topic, store, name = filled(1, 5)
  local options = { topics = { name }, group = contract.fresh "g", auto_offset_reset = "earliest" }
  local consumer = assert(store:consumer(options))
  assert(consumer:commit { [name] = { [0] = 1 } } and consumer:close() and topic:delete_records(5))
  contract.settle(store)
  assert.equal(1, #logged(function()
    for _ = 1, 2 do
      consumer = assert(store:consumer(options))
      assert.is_nil(consumer:records { commit_every = 100 }())
      assert(consumer:close())
    end
  end))
end)

describe("a loop with commit_every that was left early", function()
  local consumer, name, store

  local function offsets(options)
    local list = {}
    for record in consumer:records(options) do list[#list + 1] = record.offset end
    return list
  end

  local function fail_at(offset, reuse)
    assert.is_false((pcall(function()
      for record in consumer:records { commit_every = 1000, reuse = reuse } do
        if record.offset == 0 then assert(consumer:commit()) end
        assert(record.offset ~= offset)
      end
    end)))
  end

  before_each(function()
    local topic
    topic, store, name = contract.topic { partitions = 1 }
    local batch = {}
    for i = 1, 300 do batch[i] = { key = "k", value = "v" } end
    assert(topic:append_batch(batch))
    consumer = assert(store:consumer { topics = { name }, group = contract.fresh "g" })
  end)
  after_each(function() consumer:close() end)

  for _, reuse in ipairs { false, true } do
    it("fails every further loop until a seek; reuse is " .. tostring(reuse), function()
      fail_at(298, reuse)
      assert.matches("call consumer:commit%(%).* or seek", raised(offsets, { commit_every = 1 }))
      assert.matches("has not ended", raised(offsets))
      assert.equal(1, (consumer:committed(name)))
      assert(consumer:seek(name, 0, 298))
      assert.same({ 298, 299 }, offsets { commit_every = 1 })
      assert.same({}, offsets { commit_every = 1 })
    end)
  end

  it("still fails after a commit of an earlier record", function()
    fail_at(298)
    assert(consumer:commit { [name] = { [0] = 298 } })
    assert.matches("offset 298 of .* may be unprocessed", raised(offsets))
    assert(consumer:commit { [name] = { [0] = 299 } })
    assert.same({ 299 }, offsets())
  end)

  it("continues after a commit", function()
    fail_at(298)
    assert(consumer:commit())
    assert.same({ 299 }, offsets { commit_every = 1 })
  end)

  it("is no obstacle without that option", function()
    assert.equal(0, consumer:records()().offset)
    assert.equal(299, #offsets { commit_every = 100 })
  end)
end)
