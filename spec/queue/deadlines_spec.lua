-- The deadlines that a queue remembers do not accumulate, however its workers run.
local expiry = require "sediment.queue.take.old_expiries"
local fixture = require "queue.fixture"
local support = require "support"

local add, drain, open, pass = fixture.add, fixture.drain, fixture.open, fixture.pass
local DAY, MOST_CHECKED = 86400000, expiry.MOST_CHECKED

describe("a queue on records with a ttl", function()
  local store, topic, serial

  before_each(function()
    store, topic = fixture.begin { retention_ms = "1d", segment_ms = "1h" }
    serial, expiry.MOST_CHECKED = 0, 50
  end)
  after_each(function()
    expiry.MOST_CHECKED = MOST_CHECKED
    fixture.cleanup()
  end)

  local function add_new(count, ttl)
    local records = {}
    for i = 1, count do records[i] = { key = "k" .. serial + i, value = "v" } end
    serial = serial + count
    assert(topic:append_batch(records, { ttl = ttl }))
  end

  local function next_day()
    pass(DAY + 1)
    assert.equal(0, assert(store:maintain()).failed)
  end

  local function remembered()
    local state = assert(store:table("t.g.state", { shared = true, ordered = true }))
    local keys = {}
    for key in state:range { prefix = "x" } do keys[#keys + 1] = key end
    assert(state:close())
    return keys
  end

  for _, restarts in ipairs { false, true } do
    it("forgets deleted records beside a backlog" .. (restarts and ", restarted" or ""), function()
      local queue = open()
      add_new(5, 100 * DAY)
      for _ = 1, 15 do
        add_new(10, 100 * DAY)
        for _ = 1, 10 do assert(queue:ack(fixture.take(queue))) end
        if restarts then queue = assert(queue:close()) and open() end
        next_day()
      end
      assert.is_true(#remembered() <= 50, #remembered())
    end)
  end

  it("hides a tombstone in the backlog after retention has deleted its record", function()
    local queue = open()
    add("a", { ttl = DAY / 2 })
    assert.equal("a", drain(queue))
    assert(queue:close())
    assert(topic:roll())
    add "b c"
    pass(DAY / 2)
    assert(store:maintain())
    assert.equal("a=a b=b c=c a-", support.words(topic:records()))
    next_day()
    assert.equal(1, topic:earliest())
    queue = open()
    for _, value in ipairs { "b", "c" } do
      pass(2000)
      assert.equal(value, fixture.values(fixture.take(queue)))
    end
    assert.equal("", drain(queue))
  end)

  it("forgets as fast as a burst adds", function()
    local queue = open()
    for _ = 1, 8 do
      add_new(300, 100 * DAY)
      drain(queue, 10)
      pass(2000)
      drain(queue)
      next_day()
      assert(topic:delete_records(topic:latest()))
    end
    assert.is_true(#remembered() <= 900, #remembered())
  end)

  it("reaches every deadline with workers that live for one check", function()
    local queue = open()
    add_new(20, 100 * DAY)
    drain(queue, 100)
    local old = remembered()
    add_new(70, 100 * DAY)
    drain(queue, 1000)
    assert(queue:close())
    assert(topic:delete_records(20))
    local state = assert(store:kv "t.g.state")
    -- Each check covers more than half of the keys, from a random one on.
    for _ = 1, 100 do
      assert(open():close())
      if state:count() == 73 then break end
    end
    for _, key in ipairs(old) do assert.is_nil(state:get(key)) end
  end)
end)
