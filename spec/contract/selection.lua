-- topic:record, and the options reverse, limit and key of topic:records.
local contract = require "contract.store"
local logged = require "logged"
local support = require "support"

local raised = support.raised

--- The values of a read, with spaces between them.
local function values(topic, options)
  local list = {}
  for _, _, value in topic:records(options) do list[#list + 1] = value or "-" end
  return table.concat(list, " ")
end

--- Record i has the value i, the key "even" or "odd", and the time 1000 + 10 i.
local function filled(count, partitions)
  local topic, store, name = contract.topic { partitions = partitions, retention_ms = -1 }
  for i = 0, count - 1 do
    local options = { timestamp = 1000 + 10 * i, partition = i % (partitions or 1) }
    assert(topic:append(i % 2 == 0 and "even" or "odd", tostring(i), options))
  end
  return topic, store, name
end

it("returns one record as a consumer does", function()
  local topic, _, name = contract.topic { partitions = 2, retention_ms = -1 }
  assert(topic:append("k", "v", { partition = 1, timestamp = 1000, headers = { a = "b" } }))
  assert(topic:append("k", nil, { partition = 1, timestamp = 1001 }))
  local record = { topic = name, partition = 1, offset = 1, key = "k", timestamp = 1001 }
  assert.same({ record }, { topic:record("1", 1) })
  record.offset, record.value, record.timestamp, record.headers = 0, "v", 1000, { { "a", "b" } }
  assert.same(record, topic:record(0, 1))
  contract.fails("unknown_partition", topic:record(0, 2))
  assert.matches("offset: an integer expected", raised(topic.record, topic, 1.5))
  assert.matches("partition: an integer expected", raised(topic.record, topic, 0, "all"))
end)

it("returns just nil for an offset without a record", function()
  local topic = filled(4)
  assert(topic:delete_records(2))
  for _, offset in ipairs { -1, 1, 4, 5, 2 ^ 53 } do assert.same({}, { topic:record(offset) }) end
  assert.equal("2", topic:record(2).value)
end)

it("reads newest first, between the same bounds", function()
  local topic = filled(10)
  assert.equal("9 8 7", values(topic, { reverse = true, limit = 3 }))
  assert.equal("6 5 4", values(topic, { reverse = true, from = 4, to = 7 }))
  assert.equal("1 0", values(topic, { reverse = true, to = 2, limit = 5 }))
  assert.equal("9 8", values(topic, { reverse = true, from = 8, to = 99 }))
  assert.equal("", values(topic, { reverse = true, from = "latest" }))
  assert.equal("", values(topic, { reverse = true, from = 5, to = 2 }))
  assert.equal("", values(topic, { reverse = true, limit = 0 }))
  assert.equal("0 1", values(topic, { reverse = false, limit = 2 }))
  assert.equal("offset_out_of_range", raised(values, topic, { reverse = true, from = 11 }).code)
end)

it("turns a time into an offset, and does not filter by it", function()
  local topic = contract.topic { retention_ms = -1 }
  for _, ms in ipairs { 10, 30, 20, 50, 40 } do
    assert(topic:append("k", ms, { timestamp = ms }))
  end
  assert.equal("10", values(topic, { to = { time = 25 } }))
  assert.equal("20 30", values(topic, { reverse = true, from = { time = 25 }, to = { time = 45 } }))
  assert.equal("10 30 20 50 40", values(topic, { key = "k", to = { time = 51 } }))
  assert.equal("", values(topic, { to = { time = 10 } }))
end)

it("finds exactly one key, with its tombstones", function()
  local topic = contract.topic()
  for i, key in ipairs { "ana", "an", "ana\0", "", "42" } do assert(topic:append(key, i)) end
  assert(topic:append(nil, "keyless") and topic:append("ana", nil))
  assert.equal("1 -", values(topic, { key = "ana" }))
  assert.equal("-", values(topic, { key = "ana", reverse = true, limit = 1 }))
  assert.equal("4", values(topic, { key = "" }))
  assert.equal("5", values(topic, { key = 42 }))
  assert.equal("", values(topic, { key = "nobody" }))
end)

it("merges every partition by timestamp, without a warning", function()
  local topic = filled(9, 3)
  assert.same({}, logged(function()
    assert.equal("8 7 6 5", values(topic, { reverse = true, limit = 4 }))
    assert.equal("1 3 5 7", values(topic, { key = "odd" }))
  end))
  assert.equal("4 2", values(topic, {
    key = "even", reverse = true, from = { time = 1010 }, to = { time = 1060 },
  }))
  assert.equal("7 4 1", values(topic, { reverse = true, partition = 1 }))
  assert.equal("0 3 6 1", values(topic, { partition = "all", limit = 4 }))
  assert.same({ 2, "even", "8", 1080, nil, 2 }, { topic:records { reverse = true }() })
end)

it("prefers a value to a tombstone of the same time, as a table does", function()
  local topic = contract.topic { partitions = 2, retention_ms = -1 }
  assert(topic:append("k", "v", { partition = 0, timestamp = 1000 }))
  assert(topic:append("k", nil, { partition = 1, timestamp = 1000 }))
  assert.equal("v -", values(topic, { key = "k", reverse = true }))
end)

it("pages with a map, in both directions", function()
  local topic, to, from, pages = filled(8, 3), {}, {}, {}
  for i = 1, 4 do
    local page = {}
    for offset, _, value, _, _, p in topic:records { reverse = true, limit = 3, to = to } do
      to[p], page[#page + 1] = offset, value
    end
    for offset, _, value, _, _, p in topic:records { key = "odd", limit = 2, from = from } do
      from[p], page[#page + 1] = offset + 1, value
    end
    pages[i] = table.concat(page, " ")
  end
  assert.same({ "7 6 5 1 3", "4 3 2 5 7", "1 0", "" }, pages)
  assert.equal("2 0", values(topic, { reverse = true, to = { [0] = 1, [1] = 0, [2] = "1" } }))
  assert.equal("7 4 1 0", values(topic, { reverse = true, to = { time = 1020, [1] = 3 } }))
end)

it("rejects options that have no meaning", function()
  local topic = filled(2, 2)
  for problem, options in pairs {
    ["to: an offset belongs to one partition"] = { reverse = true, to = 1 },
    ["from: an offset belongs to one partition"] = { key = "k", from = "1", partition = "all" },
    ["follow needs one partition"] = { key = "k", follow = true },
    ["reverse: cannot be combined with follow"] = { reverse = true, follow = true },
    ["to: must be an offset with follow"] = { to = { time = 1 }, follow = true, partition = 0 },
    ["reverse: boolean expected"] = { reverse = 1 },
    ["limit: 0 or more expected"] = { limit = -1 },
    ["limit: an integer"] = { reverse = true, limit = 1.5 },
    ["key: a string or an integer expected"] = { key = false },
    ["got the field 'tme'"] = { reverse = true, to = { tme = 1 } },
    ["numbers as keys expected, got the field '0'"] = { reverse = true, to = { ["0"] = 1 } },
    ["to[1]: an offset expected"] = { reverse = true, to = { "x" } },
    ["unknown option 'form'"] = { reverse = true, form = 1 },
  } do
    assert.matches(problem, raised(topic.records, topic, options), 1, true)
  end
  assert.equal("unknown_partition", raised(values, topic, { key = "k", to = { [2] = 0 } }).code)
end)

it("follows a key in one partition", function()
  local topic = filled(4, 2)
  local read = topic:records { key = "odd", partition = 1, follow = true, limit = 3 }
  assert.same({ 0, 1 }, { read(), (read()) })
  for _, key in ipairs { "even", "odd" } do assert(topic:append(key, "new", { partition = 1 })) end
  assert.equal(3, (read()))
  assert.is_nil(read())
  assert.equal("1", values(filled(2), { key = "odd", follow = true, timeout_ms = 50 }))
end)

it("ends when a deletion overtakes it, unless it follows or from is an offset", function()
  local topic, batch = contract.topic(), {}
  for i = 1, 500 do batch[i] = { key = "k", value = "v" } end
  assert(topic:append_batch(batch))
  local open = topic:records { reverse = true }
  local bounded = topic:records { reverse = true, from = 0 }
  local following = topic:records { key = "k", follow = true, timeout_ms = 0 }
  assert.same({ 499, 0 }, { open(), (following()) })
  assert(topic:delete_records(300))
  assert.equal(199, #support.collect(open))
  assert.equal("offset_out_of_range", raised(support.collect, following).code)
  local last
  local failure = raised(function() for offset in bounded do last = offset end end)
  assert.same({ 300, "offset_out_of_range" }, { last, failure.code })
end)
