-- What a consumer reports after retention or a trim has passed its group's commit.
local disk = require "disk"
local support = require "support"

local START, DAY = support.now, 86400000

describe("a consumer group", function()
  local path, store, topic

  before_each(function()
    path, store, topic = support.begin { retention_ms = "1d" }
    for i = 1, 10 do assert(topic:append("k" .. i, "v")) end
  end)
  after_each(function()
    support.cleanup()
    support.now = START
  end)

  local function join(reset)
    return assert(store:consumer { group = "g", topics = { "t" }, auto_offset_reset = reset })
  end

  -- Returns the number of records, or the code of the failure.
  local function poll(consumer)
    local records, _, code = consumer:poll()
    return code or #records
  end

  local function commit(offset, metadata)
    local consumer = join()
    assert(consumer:commit { t = { [0] = { offset = offset, metadata = metadata } } })
    assert(consumer:close())
  end

  local function committed() return store:group("g").offsets.t[0].offset end

  local function loop(consumer)
    for _ in consumer:records { commit_every = 100 } do end
    assert(consumer:close())
  end

  local function expire()
    support.now = support.now + 2 * DAY
    assert(store:maintain())
  end

  it("is told of trimmed records that were erased while it read an earlier segment", function()
    assert(topic:alter { retention_ms = -1 } and topic:roll())
    for i = 11, 20 do assert(topic:append("k" .. i, "v")) end
    assert(topic:roll())
    local consumer = join()
    assert(consumer:poll { max = 2 } and topic:delete_records(15))
    expire()
    assert.same({ 8, "offset_out_of_range" }, { poll(consumer), poll(consumer) })
  end)

  it("gets no resync if its loop has found a compacted topic empty", function()
    local users = assert(store:topic("users", { cleanup_policy = "compact" }))
    local options = { group = "cache", topics = { "users" } }
    loop(assert(store:consumer(options)))
    assert(users:append("a", "1") and users:append("a", nil) and users:append("b", "1"))
    support.purge(users)
    assert.equal(1, poll(assert(store:consumer(options))))
  end)

  describe("whose commit was passed", function()
    before_each(function()
      commit(2)
      assert(topic:delete_records(6))
    end)

    it("is given the command that moves it", function()
      local command = "`sediment groups g --seek 6 --topic t --partition 0`"
      assert.matches(command, select(2, join():poll()), 1, true)
    end)

    it("gets an error until it seeks, also after a commit and a restart", function()
      local consumer = join()
      assert.equal(2, consumer:position "t")
      local _, message, code = consumer:poll()
      assert.equal("offset_out_of_range", code)
      assert.matches("t%-0: offsets 2 to 5 were deleted before group .g. read them", message)
      assert.equal("offset_out_of_range", poll(consumer))
      assert(consumer:commit() and consumer:close())
      consumer = join()
      assert.equal("offset_out_of_range", support.raised(loop, consumer).code)
      assert(consumer:seek("t", 0, "earliest"))
      assert.equal(4, poll(consumer))
    end)

    it("saves a seek to the log end, although its loop returns no record", function()
      local consumer = join()
      assert(consumer:seek("t", 0, "latest"))
      loop(consumer)
      assert.equal(0, poll(join()))
    end)

    it("continues with auto_offset_reset", function()
      local consumer = join "earliest"
      consumer.backend.reports_skipped = true
      assert.equal(4, poll(consumer))
    end)

    it("still reads its other partitions", function()
      assert(store:topic("t", { partitions = 2 }):append("k", "v", { partition = 1 }))
      local consumer = join()
      assert.same({ "offset_out_of_range", 1 }, { poll(consumer), poll(consumer) })
      assert.equal("offset_out_of_range", poll(consumer))
    end)
  end)

  it("gets the error if retention overtakes an open consumer", function()
    local consumer, alone = join(), assert(store:consumer { topics = { "t" } })
    alone.backend.reports_skipped = true
    assert.same({ 10, 10 }, { poll(consumer), poll(alone) })
    assert(topic:roll() and topic:append("lost", "v") and topic:roll())
    expire()
    expire() -- A reader can use a deleted segment until its file is unlinked.
    assert.same({ "offset_out_of_range", 0 }, { poll(consumer), poll(alone) })
  end)

  it("commits in an empty topic, so that it learns of a later loss", function()
    expire()
    loop(join())
    assert(topic:append("lost", "v"))
    expire()
    assert.equal("offset_out_of_range", poll(join()))
  end)

  it("does not repeat its commit in a loop that finds nothing", function()
    commit(10, "mine")
    loop(join())
    assert.same({ 10, "mine" }, { join():committed "t" })
  end)

  describe("after a power failure", function()
    local function crash()
      assert(topic:flush() and store:topic("__consumer_offsets"):flush())
      local copy = "cp -a '%s' '%s-crashed' && find '%s-crashed' -name '*.control' -delete"
      assert.equal(0, disk.run(copy:format(path, path, path)))
      path = path .. "-crashed"
      store = support.open(path)
      topic = assert(store:topic "t")
      assert.is_true(topic:latest() > 10)
    end

    it("commits the log end in a loop", function()
      commit(10)
      crash()
      loop(join())
      assert.equal(topic:latest(), committed())
      expire()
      assert.equal(0, poll(join()))
    end)

    it("loses nothing when retention passes the gap before it has polled", function()
      commit(10)
      crash()
      assert(topic:append("k", "v") and topic:delete_records(topic:latest() - 1))
      assert.equal(1, poll(join()))
    end)

    it("loses nothing if the partition was empty, even after several failures", function()
      commit(10)
      expire()
      for _ = 1, 2 do crash() end
      assert.equal(topic:latest(), topic:earliest())
      assert.equal(0, poll(join()))
      assert(store:backup(path .. ".backup"))
      store = support.open(path .. ".backup")
      assert.equal(0, poll(join()))
    end)

    it("is still told of a record before the gap, or after it", function()
      commit(9)
      crash()
      expire()
      local consumer = join()
      assert.equal("offset_out_of_range", poll(consumer))
      assert(consumer:close())
      commit(10)
      assert(topic:append("k", "v") and topic:delete_records(topic:latest()))
      assert.equal("offset_out_of_range", poll(join()))
    end)
  end)
end)
