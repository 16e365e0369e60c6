-- sediment copy to a cluster, from one and within one, against a real broker; spec/kafka/cluster starts one and runs this.
local sediment = require "sediment"
local disk = require "disk"
local producers = require "kafka.producers"
local real = require "kafka.real"
local scripts = require "scripts"
local support = require "support"

local contents = support.contents

local PATH = real.PATH
local T = 1700000000000

describe("sediment copy and a cluster", function()
  local directory, name, stores

  before_each(function()
    support.now = os.time() * 1000
    directory, name, stores = support.foreign():gsub("/$", ""), real.fresh "copy", {}
  end)
  after_each(function()
    for _, store in ipairs(stores) do store:close() end
    support.cleanup()
  end)

  local function cluster()
    local store = assert(sediment.open(PATH))
    stores[#stores + 1] = store
    return store
  end

  local function folder(which) return support.open(directory .. "/" .. which) end

  local function copy(from, to, ...) return scripts.sediment(directory, "copy", from, name, to, ...) end

  local function copies(from, to, ...) return support.succeeded(copy(from, to, ...)) end

  local function fails(expected, from, to, ...)
    local said, complaint, status = copy(from, to, ...)
    assert.equal(1, status, said)
    assert.matches(expected, complaint, 1, true)
  end

  local function record(i)
    return {
      key = i % 4 == 0 and "" or "key" .. i % 50, value = i % 5 ~= 0 and ("value %d "):format(i):rep(i % 7) or nil,
      timestamp = i % 9 == 0 and -1 or T + i * 1000, headers = i % 3 == 0 and { { "h", "x" }, { "none" }, { "empty", "" } } or nil,
    }
  end

  local function fill(store, count, config, partitions)
    local topic = assert(store:topic(name, config))
    for p = 0, partitions - 1 do
      local batch = {}
      for i = 1, count do
        batch[#batch + 1] = record(i + p)
        if #batch == 500 or i == count then
          assert(topic:append_batch(batch, { partition = p }))
          batch = {}
        end
      end
    end
    return topic
  end

  local same_contents = support.same_contents

  local CONFIG = { partitions = 3, cleanup_policy = "compact", delete_retention_ms = 5000, segment_bytes = 2 ^ 21 }

  it("copies a store's topic there, and back, and on to another topic", function()
    local topic = fill(folder "a", 700, CONFIG, 3)
    local said = copies("a", PATH)
    local there = cluster():topic(name)
    same_contents(topic, there)
    local described = there:describe()
    assert.same({ 3, "compact", 5000, 2 ^ 21, "topic" }, { there:partitions(), described["cleanup.policy"].value,
      described["delete.retention.ms"].value, described["segment.bytes"].value, described["segment.bytes"].source })
    assert.equal(said, (copies(PATH, "b")))
    same_contents(topic, folder "b":topic(name))
    assert.equal(2 ^ 21, folder "b":topic(name):config()["segment.bytes"])
    assert.equal(said, (copies(PATH, PATH, name .. "-2")))
    same_contents(topic, cluster():topic(name .. "-2"))
    topic:append("k", "more", { partition = 2, timestamp = T })
    copies("a", PATH)
    copies(PATH, "b")
    same_contents(topic, folder "b":topic(name))
  end)

  it("warns that an open transaction hides records, as get and dump do", function()
    local topic = assert(cluster():topic(name, {}))
    assert(topic:append("k", "old"))
    producers.leave_open(topic, name, real.fresh "id")
    assert(topic:append("k", "new"))
    local commands = {}
    for i, arguments in ipairs {
      { "copy", PATH, name, "b" }, { "get", name, "k", "--store", PATH },
      { "dump", name, "--store", PATH },
    } do
      commands[i] = scripts.start_sediment(directory, (table.unpack or unpack)(arguments))
    end
    for _, pipe in ipairs(commands) do
      local output = pipe:read "*a"
      pipe:close()
      assert.matches("hides the records of " .. name .. "-0 from offset 1 on", output, 1, true)
      assert.matches("status 0", output)
    end
  end)

  it("copies what a transaction has committed, and knows offsets across its markers", function()
    local store = cluster()
    local topic = assert(store:topic(name, {}))
    real.transact(topic, name, "commit:5", "abort:4", "commit:3")
    local offsets = {}
    for offset in topic:records() do offsets[#offsets + 1] = offset end
    assert.is_true(#offsets < topic:latest())
    local groups = {}
    for c = 0, topic:latest() do
      local consumer = assert(store:consumer { group = name .. "-" .. c, topics = { name } })
      assert(consumer:commit { [name] = { [0] = c } })
      consumer:close()
      groups[#groups + 1], groups[#groups + 2] = "--group", name .. "-" .. c
    end
    copies(PATH, "b", (table.unpack or unpack)(groups))
    local copied = folder "b"
    same_contents(topic, copied:topic(name))
    for c = 0, topic:latest() do
      local expected = #offsets
      for i = #offsets, 1, -1 do if offsets[i] >= c then expected = i - 1 end end
      assert.equal(expected, copied:group(name .. "-" .. c).offsets[name][0].offset)
    end
  end)

  it("carries a group's commits there", function()
    local store = folder "a"
    fill(store, 50, { partitions = 2 }, 2)
    local consumer = store:consumer { group = name, topics = { name } }
    consumer:commit { [name] = { [0] = { offset = 17, metadata = "here" }, [1] = 50 } }
    fails("has 1 member in a", "a", PATH, "--group", name)
    consumer:close()
    copies("a", PATH, "--group", name)
    local group = cluster():group(name)
    assert.same({ { offset = 17, metadata = "here" }, 50, 0 }, { group.offsets[name][0], group.offsets[name][1].offset, group.members })
    consumer = cluster():consumer { group = name, topics = { name } }
    fails("has 1 member in kafka://", "a", PATH, "--group", name)
    consumer:close()
  end)

  it("refuses records that are none of its own, and fewer partitions", function()
    fill(folder "a", 20, { partitions = 2 }, 2)
    cluster():topic(name, { partitions = 2 }):append("k", "somebody's", { partition = 1 })
    fails("partition 1 of '" .. name .. "' in the target has records that were not copied there", "a", PATH)
    cluster():topic(name .. "-1", {})
    fails("has 1 partitions, the source has 2", "a", PATH, name .. "-1")
    copies("a", PATH, name .. "-2")
    cluster():topic(name .. "-2"):append("k", "somebody's", { partition = 0 })
    fails("another producer writes to it", "a", PATH, name .. "-2")
  end)

  it("copies to a topic that takes small batches only", function()
    local topic = folder "a":topic(name, { max_message_bytes = 100000 })
    for i = 1, 1050 do topic:append(i, ("x"):rep(1000)) end
    copies("a", PATH)
    same_contents(topic, cluster():topic(name))
  end)

  it("copies nothing behind a record that is refused, and goes on with it when it is taken", function()
    local large = ("x"):rep(1500000)
    local lenient = { cleanup_policy = "delete", max_message_bytes = "5MiB", message_timestamp_after_max_ms = "30d" }
    for i, refused in ipairs { { key = "k", value = large }, { key = "k", headers = { { "h", large } } }, { value = "no key" },
                               { key = "k", timestamp = support.now + 86400000 } } do
      for _, at in ipairs { 0, 4 } do
        local from, to = "a" .. i .. at, name .. "-" .. i .. at
        local topic = folder(from):topic(name, lenient)
        for n = 0, 2999 do topic:append_batch { n == at and refused or { key = n, value = ("v"):rep(1000) } } end
        local there = assert(cluster():topic(to, { cleanup_policy = "compact" }))
        fails(("-0@%d cannot be copied"):format(at), from, PATH, to, "--no-verify")
        assert.equal(at, there:latest())
        assert(there:alter(lenient))
        copies(from, PATH, to)
        same_contents(topic, there)
      end
    end
  end)

  it("is told that another copy is under way, and leaves that one alone", function()
    fill(folder "a", 20, { partitions = 2 }, 2)
    copies("a", PATH)
    local group = "sediment-copy." .. name
    local other = assert(cluster():consumer { group = group, topics = { name } })
    local before = other:assignment()
    fails(("another process is copying to the topic now: group '%s' has 1 member"):format(group), "a", PATH)
    assert.same(before, other:assignment())
    assert(other:commit { [name] = { [0] = { offset = 20, metadata = (select(2, other:committed(name, 0))) } } })
    other:close()
    copies("a", PATH)
  end)

  it("warns that a cluster cannot store the partitioner, and recognizes it there", function()
    local topic = folder("a"):topic(name, { partitions = 3, partitioner = "crc32" })
    for i = 1, 100 do assert(topic:append("key" .. i, "v")) end
    assert.matches("partitioner crc32, which a cluster cannot store", select(2, copies("a", PATH)))
    copies(PATH, "b")
    assert.equal("crc32", folder("b"):topic(name):config().partitioner)
  end)

  it("rejects a cluster's topic that was recreated", function()
    local store = cluster()
    fill(store, 20, { retention_ms = -1 }, 1)
    copies(PATH, "a")
    assert(store:delete_topic(name))
    local topic = assert(cluster():topic(name, { retention_ms = -1 }))
    for i = 1, 30 do assert(topic:append("new", i)) end
    fails("it has another record at offset 19", PATH, "a")
    assert.equal(20, folder("a"):topic(name):latest())
  end)

  it("follows added partitions and missed deletions to a cluster", function()
    local topic = folder("a"):topic(name, { cleanup_policy = "compact", delete_retention_ms = 0 })
    assert(topic:append("gone", "v") and topic:append("kept", "v"))
    copies("a", PATH)
    assert(topic:append("gone", nil))
    support.purge(topic)
    assert(topic:alter { partitions = 2 } and topic:append("new", "v", { partition = 1 }))
    assert.matches("deleted 1 key in the target", select(2, copies("a", PATH)))
    assert.equal("kept\tv\nnew\tv\n", (scripts.sediment(directory, "dump", name, "--store", PATH)))
  end)

  it("deletes a key whose tombstone a broker has removed", function()
    local topic = assert(cluster():topic(name, {
      cleanup_policy = "compact", delete_retention_ms = 0, segment_ms = 1, min_cleanable_dirty_ratio = 0,
    }))
    assert(topic:append("gone", "v") and topic:append("kept", "v"))
    copies(PATH, "a")
    assert(topic:append("gone", nil))
    local deadline = os.time() + 120
    while support.words(topic:records()):find "gone" do
      assert(os.time() < deadline and topic:append("tick", "v"))
      topic:wait(topic:latest(), 200)
    end
    assert.matches("deleted 1 key in the target", select(2, copies(PATH, "a")))
    assert.equal("kept\tv\ntick\tv\n", (scripts.sediment(directory, "dump", name, "--store", "a")))
  end)

  it("is done by one of two that are started at the same moment", function()
    local topic = fill(folder "a", 3000, { partitions = 2 }, 2)
    cluster():topic(name, { partitions = 2 })
    local pipes, well = {}, 0
    for i = 1, 2 do pipes[i] = scripts.start_sediment(directory, "copy", "a", name, PATH) end
    for _, pipe in ipairs(pipes) do
      local said = pipe:read "*a"
      pipe:close()
      if said:find "status 0\n$" then well = well + 1
      else assert.matches("another process is copying to the topic now", said, 1, true) end
    end
    assert.is_true(well >= 1)
    same_contents(topic, cluster():topic(name))
  end)

  it("ends in order while it waits for another", function()
    fill(folder "a", 20, {}, 1)
    cluster():topic(name, {})
    local other = assert(cluster():consumer { group = "sediment-copy." .. name, topics = { name } })
    local pipe, pid = scripts.start_sediment(directory, "copy", "a", name, PATH)
    assert.matches("waiting", pipe:read "*l")
    disk.run("kill " .. pid)
    assert.matches("status 143\n$", pipe:read "*a")
    pipe:close()
    other:close()
  end)

  it("leaves out the configs that a cluster does not have, and names them", function()
    folder "a":topic(name, { retention_ms = -1, policy_interval_ms = "10m" }):append("k", "v")
    local _, complaint = copies("a", PATH)
    local told = "sediment copy: the target does not accept the source's policy.interval.ms 600000; it is left out\n"
    assert.equal(told, complaint:match "^[^\n]*\n")
    assert.equal(-1, cluster():topic(name):config()["retention.ms"])
  end)

  it("gives records the next time whose own librdkafka cannot send, and says so once", function()
    local topic = folder "a":topic(name, { retention_ms = -1 })
    for i = 1, 30 do topic:append("k", "v" .. i, { timestamp = i % 12 == 0 and 0 or T }) end
    local _, complaint = copies("a", PATH)
    local told = "sediment copy: timestamps of 0 are copied as 1 ms, because librdkafka cannot send 0\n"
    assert.equal(told, complaint:match "^[^\n]*\n")
    assert.equal(2, select(2, complaint:gsub("\n", "")))
    for i = 31, 40 do topic:append("k", "v" .. i, { timestamp = 0 }) end
    copies("a", PATH)
    local times = {}
    for offset, _, value, timestamp in cluster():topic(name):records() do
      assert.equal("v" .. offset + 1, value)
      times[offset + 1] = timestamp
    end
    for i = 1, 40 do assert.equal((i > 30 or i % 12 == 0) and 1 or T, times[i]) end
  end)

  it("names the record that the broker does not take", function()
    local topic = folder "a":topic(name .. "-big", {})
    for i = 1, 30 do topic:append("k", i == 20 and ("x"):rep(5000) or "v", { timestamp = T }) end
    cluster():topic(name .. "-big", { max_message_bytes = 4000 })
    name = name .. "-big"
    fails(name .. "-0@19 cannot be copied: ", "a", PATH)
    assert.equal(19, cluster():topic(name):latest())
    cluster():topic(name):alter { max_message_bytes = 100000 }
    copies("a", PATH)
    same_contents(topic, cluster():topic(name))
  end)

  it("leaves out times where the cluster makes its own, and a config that it refuses", function()
    fill(folder "a", 20, { segment_bytes = 5000 }, 1)
    cluster():topic(name, { message_timestamp_type = "LogAppendTime" })
    local said, complaint = copies("a", PATH)
    assert.matches("timestamps are not compared", complaint)
    assert.matches("the same\n$", said)
    complaint = select(2, copies("a", PATH, name .. "-2"))
    assert.matches("the target does not accept the source's segment.bytes 5000; it is left out", complaint, 1, true)
  end)

  it("tells what compaction there has left", function()
    local topic = fill(folder "a", 400, { cleanup_policy = "compact", segment_bytes = 2 ^ 20 }, 1)
    cluster():topic(name, { cleanup_policy = "compact", segment_ms = 1000, min_cleanable_dirty_ratio = 0.01, max_compaction_lag_ms = 1 })
    copies("a", PATH)
    local there = cluster():topic(name)
    topic:append("last", "v", { timestamp = T + 2 * 400 * 1000 })            -- begins another segment, so that the first can be cleaned
    copies("a", PATH)
    for _ = 1, 1200 do
      if #contents(there, 0) < 300 then break end
      disk.run "sleep 0.1"
    end
    assert.matches("matches except for %d+ records cleaned away in the target\n$", (copies("a", PATH)))
  end)

  local function kill_loop(from, to, topic, count, target)
    assert.equal(137, select(2, scripts.interrupted_copy(directory, "KILL", from, name, to)))
    local previous = target():topic(name):latest(0)
    assert.is_true(previous > 0 and previous < count)
    for _ = 1, 3 do
      local pipe, pid = scripts.start_sediment(directory, "copy", from, name, to, "--no-verify")
      -- Until there is more than before, so that it dies while it copies.
      for _ = 1, 400 do
        disk.run "sleep 0.02"
        local copied = target():topic(name)
        if copied and copied:latest(0) > previous then break end
      end
      disk.run(("sleep %.3f; kill -9 %d 2> /dev/null"):format(math.random() * 0.05, pid))
      pipe:read "*a"
      pipe:close()
      previous = target():topic(name):latest(0)
      if previous >= count then break end
    end
    copies(from, to)
    same_contents(topic, target():topic(name))
  end

  it("leaves nothing out and has nothing twice, however often it is killed on the way there", function()
    local topic = fill(folder "a", 40000, { retention_ms = -1 }, 1)
    local seen = cluster()
    kill_loop("a", PATH, topic, 40000, function() return seen end)
  end)

  it("nor on the way back", function()
    local topic = fill(cluster(), 150000, { retention_ms = -1 }, 1)
    local seen
    kill_loop(PATH, "b", topic, 150000, function()
      seen = seen or folder "b"
      return seen
    end)
  end)

  it("goes on after the broker was away", function()
    local topic = fill(folder "a", 60000, { retention_ms = -1 }, 1)
    local pipe = scripts.start_sediment(directory, "copy", "a", name, PATH)
    local seen = cluster()
    for _ = 1, 400 do
      local copied = seen:topic(name)
      if copied and copied:latest() > 0 then break end
      disk.run "sleep 0.02"
    end
    real.broker("kill", 1)
    disk.run "sleep 1"
    real.restart(1)
    pipe:read "*a"
    pipe:close()
    copies("a", PATH)
    same_contents(topic, cluster():topic(name))
  end)
end)
