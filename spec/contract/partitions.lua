-- Calls that omit the partition, and lookups by time after a trim.
local contract = require "contract.store"
local disk = require "disk"
local logged = require "logged"
local mistakes = require "sediment.base.mistakes"
local scripts = require "scripts"
local support = require "support"

local TIME = 1700000000000
local OMITTED = "has 3 partitions; pass the number of one"

local function values(topic, options)
  local list = {}
  for _, _, value in topic:records(options) do list[#list + 1] = value end
  return table.concat(list, " ")
end

--- Record i has the value i and the time TIME + i. The partitions take turns, from the last.
local function filled(count, partitions)
  local topic, store, name = contract.topic { partitions = partitions, retention_ms = -1 }
  for i = 0, count - 1 do
    local options = { timestamp = TIME + i, partition = (-1 - i) % partitions }
    assert(topic:append("k" .. i, tostring(i), options))
  end
  return topic, store, name
end

local function assert_mistake(problem, f, ...)
  local message = support.raised(f, ...)
  assert.matches(problem, message, 1, true)
  assert.is_true(mistakes.is(message))
end

local OF_ONE_PARTITION = {
  record = { 0 }, wait = { 0, 0 }, earliest = {}, latest = {}, offset_for_time = { TIME },
  delete_records = { 1 },
}

it("reads all partitions by timestamp, without a warning", function()
  local topic = filled(7, 3)
  assert.same({}, logged(function() assert.equal("0 1 2 3 4 5 6", values(topic)) end))
  assert.same({ 0, "k0", "0", TIME, nil, 2 }, { topic:records()() })
  assert.equal("2 3 4", values(topic, { from = { time = TIME + 2 }, to = { time = TIME + 5 } }))
  assert.equal("1 2", values(topic, { from = { [2] = 1 }, limit = 2, reverse = false }))
  assert.equal("", values(topic, { from = "latest" }))
end)

it("needs a partition to follow, and for an offset as a bound", function()
  local topic = filled(3, 3)
  for problem, options in pairs {
    ["to follow all, use store:consumer"] = { follow = true, timeout_ms = 0, from = 0 },
    ["pass the key's as partition"] = { follow = true, timeout_ms = 0, key = "k0" },
    ["from: an offset belongs to one partition"] = { from = "0" },
    ["to: an offset belongs to one partition"] = { to = 1, partition = "all" },
  } do
    assert_mistake(problem, topic.records, topic, options)
  end
end)

it("needs a partition for an offset once another handle has added some", function()
  local topic, _, name = filled(2, 1)
  for method, given in pairs(OF_ONE_PARTITION) do
    local is_last = method == "delete_records" -- It would delete the record that others ask for.
    assert(is_last or topic[method](topic, given[1], given[2]))
  end
  assert.equal(1, topic:delete_records(1))
  local other = assert(contract.open():topic(name, { partitions = 3 }))
  contract.await(function() return other:append("k", "2", { partition = 2 }) end)
  for method, given in pairs(OF_ONE_PARTITION) do
    assert_mistake(OMITTED, topic[method], topic, given[1], given[2])
  end
  assert.equal("1 2", values(topic))
  assert.equal(2, topic:flush())
end)

it("has the same rules under a scheduler", function()
  local _, _, name = filled(4, 3)
  local host = { wait = coroutine.yield, spawn = function() end }
  local store = contract.open { scheduler = host }
  local topic, consumer = assert(store:topic(name)), assert(store:consumer { topics = { name } })
  assert.equal("0 1 2 3", values(topic))
  for method, given in pairs(OF_ONE_PARTITION) do
    mistakes.note "another"
    assert_mistake(OMITTED, topic[method], topic, given[1], given[2])
  end
  mistakes.note "another"
  assert_mistake(OMITTED, consumer.position, consumer, name)
end)

it("needs a partition for the offset of a table", function()
  local _, store, name = filled(3, 3)
  for _, is_shared in ipairs { false, true } do
    local tbl = assert(store:table(name, { shared = is_shared }))
    assert_mistake(OMITTED, tbl.offset, tbl)
    assert.equal(1, tbl:offset(2))
  end
end)

it("needs a partition in the calls of a consumer", function()
  local _, store, name = filled(3, 3)
  local consumer = assert(store:consumer { topics = { name } })
  for _, method in ipairs { "committed", "position", "pause", "resume" } do
    assert_mistake(OMITTED, consumer[method], consumer, name)
  end
  assert_mistake(OMITTED, consumer.seek, consumer, name, nil, 0)
  assert.equal(0, consumer:position(name, 2))
  contract.fails("unknown_topic", consumer:position(contract.fresh "missing"))
end)

it("rejects an offset without a partition in a command", function()
  local _, _, name = filled(6, 3)
  local directory = support.foreign():gsub("/$", "")
  local script = "return { topics = { %q }, on_record = function() end }"
  disk.write(directory .. "/s.lua", script:format(name))
  local function sediment(command, ...)
    return scripts.sediment(directory, command, "--store", contract.location(), ...)
  end
  local function assert_rejected(_, complaint, status)
    assert.matches("has 3 partitions, and an offset belongs to one", complaint)
    assert.equal(2, status)
  end
  assert_rejected(sediment("cat", name, "--from", "1"))
  assert_rejected(sediment("cat", name, "--to", "1"))
  assert_rejected(sediment("groups", name, "--topic", name, "--seek", "1"))
  assert_rejected(sediment("run", "s.lua", "--from", "1", "--no-commit"))
  assert.equal("3", (sediment("cat", name, "--from", "1", "-p", "2", "--format", "%s")))
end)

it("stops a job that omits a partition, instead of setting its record aside", function()
  local _, store, name = filled(1, 3)
  local directory, dead = support.foreign():gsub("/$", ""), contract.fresh "dead"
  contract.claim(dead)
  disk.write(directory .. "/s.lua", ([[
    local input
    return {
      topics = { %q }, dead_letter = %q,
      init = function(_, store) input = assert(store:topic %q) end,
      on_record = function(record) input:record(record.offset) end,
    }]]):format(name, dead, name))
  local _, complaint, status = scripts.sediment(
    directory, "run", "s.lua", "--store", contract.location(), "--group", contract.fresh "g")
  assert.matches(OMITTED, complaint, 1, true)
  assert.equal(1, status)
  local letters = store:topic(dead)
  assert.equal(0, letters and letters:latest() or 0)
end)

describe("after a trim", function()
  local LARGE = ("x"):rep(600000) -- The second one begins a segment.

  --- The first segment has two records, of which the first is trimmed. `later` are runs of records
  --- in the second one, each a time and a count.
  local function trimmed(trimmed_time, later)
    local topic, store, name = contract.topic { retention_ms = -1, segment_bytes = 1048576 }
    for i, time in ipairs { trimmed_time, 5, 6 } do
      assert(topic:append("k", i == 1 and "v" or LARGE, { timestamp = TIME + time, sync = true }))
    end
    for _, run in ipairs(later) do
      local batch = {}
      for i = 1, run[2] do batch[i] = { key = "k", value = "v", timestamp = TIME + run[1] } end
      assert(topic:append_batch(batch))
    end
    assert(topic:delete_records(1))
    return topic, store, name
  end

  it("finds a time that a deleted record hides", function()
    local topic, store, name = trimmed(90, { { 50, 40 } })
    assert.equal(3, topic:offset_for_time(TIME + 10))
    assert.equal(3, (topic:records { from = { time = TIME + 10 } }()))
    assert.equal(2, (topic:records { to = { time = TIME + 10 }, reverse = true }()))
    local consumer = assert(store:consumer { topics = { name } })
    assert(consumer:seek(name, 0, { time = TIME + 10 }))
    assert.equal(3, consumer:position(name))
    for _, time in ipairs { 51, 91 } do assert.same({}, { topic:offset_for_time(TIME + time) }) end
  end)

  for _, late_time in ipairs { 1, 7 } do
    it(("finds it before late records of the time %d"):format(late_time), function()
      local topic = trimmed(90, { { 50, 1 }, { late_time, 40 } })
      assert.equal(3, topic:offset_for_time(TIME + 10))
    end)
  end
end)

it("reads in pages with a map as the bound, whatever the number of partitions", function()
  for _, partitions in ipairs { 1, 3 } do
    local topic, from, count = filled(10, partitions), {}, 0
    for _ = 1, 4 do
      for offset, _, _, _, _, p in topic:records { from = from, limit = 3 } do
        from[p], count = offset + 1, count + 1
      end
    end
    assert.equal(10, count)
  end
end)
