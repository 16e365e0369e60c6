-- Where a member starts if its group has no usable commit. librdkafka repeats a lookup that a seek
-- has interrupted, and then forgets the seek. The relay keeps such lookups in flight.
local contract = require "contract.store"
local core = require "sediment.core"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"

local PARTITIONS = 6

describe("a new member of a cluster's group", function()
  local topic, store, name, slow

  local function append()
    for p = PARTITIONS - 1, 0, -1 do assert(topic:append("k", "v", { partition = p })) end
  end

  local function join(reset)
    local link = relay.start()
    link:delay_at(relay.LIST_OFFSETS)
    slow = assert(sediment.open(link.path))
    return assert(slow:consumer { topics = { name }, group = name, auto_offset_reset = reset })
  end

  local function assert_reads_only(offset, consumer)
    local found, expected = {}, {}
    for i, record in ipairs(contract.drain(consumer)) do found[i] = record.offset end
    for i = 1, PARTITIONS do expected[i] = offset end
    assert.same(expected, found)
    assert.same({}, consumer:poll { timeout_ms = 700 })
  end

  local function assert_keeps_seeks(reset, after_ms)
    local consumer = join(reset)
    core.sleep_ms(after_ms or 0)
    for p = PARTITIONS - 1, 0, -1 do assert(consumer:seek(name, p, 2)) end
    assert_reads_only(2, consumer)
  end

  before_each(function()
    topic, store, name = real.topic_of { partitions = PARTITIONS }
    for _ = 1, 3 do append() end
  end)

  after_each(function()
    if slow then slow:close() end
    relay.close_all()
    real.close_all()
  end)

  for _, reset in ipairs { "earliest", "latest" } do
    it("keeps the seeks that directly follow its assignment (" .. reset .. ")", function()
      assert_keeps_seeks(reset)
    end)
  end

  local function commit(offset)
    local earlier = assert(store:consumer { topics = { name }, group = name })
    local commits = {}
    for p = 0, PARTITIONS - 1 do commits[p] = offset end
    assert(earlier:commit { [name] = commits } and earlier:close())
  end

  it("keeps them if the group's commits are before the log start", function()
    commit(0)
    for p = 0, PARTITIONS - 1 do assert(topic:delete_records(1, p)) end
    assert_keeps_seeks "earliest"
  end)

  it("keeps them if the group's commits are past the log end", function()
    commit(100)
    assert_keeps_seeks("latest", 300) -- The first fetch has been rejected by then.
  end)

  it("resumes at commits that are at the log end", function()
    commit(3)
    local consumer = join "earliest"
    append()
    assert_reads_only(3, consumer)
  end)

  it("with latest, reads every record that is appended after it was opened", function()
    local consumer = join "latest"
    append()
    assert_reads_only(3, consumer)
  end)
end)
