-- store:transaction on a real broker. schedulers_spec.lua and nginx_spec.lua have the threaded
-- variant, and spec/c/kafka_transaction_test.c has lost responses.
local logged = require "logged"
local producers = require "kafka.producers"
local real = require "kafka.real"
local sediment = require "sediment"
local support = require "support"

describe("a transaction on a cluster", function()
  local id, store, events, name

  before_each(function()
    id = real.fresh "id"
    events, store, name = real.topic_of({}, { transactional_id = id, state_dir = support.path() })
  end)

  after_each(function()
    real.close_all()
    support.cleanup()
  end)

  local function values(topic, options)
    local list = {}
    for _, _, value in (topic or events):records(options) do list[#list + 1] = value or "-" end
    return table.concat(list, " ")
  end

  local function append(value)
    return store:transaction(function(tx) tx:append(events, "k", value) end)
  end

  local function new_table(partitions, options)
    local its_name = real.fresh()
    local config = { cleanup_policy = "compact", partitions = partitions }
    local topic = assert(store:topic(its_name, config))
    return assert(store:table(its_name, options)), topic
  end

  for _, shared in ipairs { false, true } do
    it("commits to a topic and a table, shared = " .. tostring(shared), function()
      local state, topic = new_table(3, { shared = shared })
      assert(events:append("k", "before"))
      for p = 0, 2 do
        assert(topic:append("moved" .. p, "old", { partition = p }))
        assert(topic:append("everywhere", "old", { partition = p }))
      end
      assert.same({ true, "a", "b" }, { store:transaction(function(tx)
        for p = 0, 2 do tx:put(state, "moved" .. p, p) end
        tx:put(state, "brief", "1", { ttl = "1d" })
        tx:put(state, "undone", "1")
        tx:delete(state, "undone")
        tx:delete(state, "everywhere")
        tx:append(events, nil, "inside", { headers = { h = "1" }, timestamp = 5 })
        assert(events:append("k", "plain"))
        return "a", "b"
      end) })
      for p = 0, 2 do
        assert.equal(tostring(p), state:get("moved" .. p))
        assert.truthy(values(topic, { partition = p }):find("old old " .. p, 1, true))
      end
      assert.is_true(state:ttl "brief" < math.huge)
      assert.equal(4, state:count())
      assert.equal("before plain inside", values())
      assert.same({ 2, nil, "inside", 5, { { "h", "1" } } }, { events:records { from = 2 }() })
    end)
  end

  it("warns once if its function writes and returns nil and a message", function()
    assert.same({}, logged(function() store:transaction(function() return nil, "no funds" end) end))
    assert.equal(1, #logged(function()
      for _ = 1, 2 do
        assert(store:transaction(function(tx) return nil, tx:append(events, "k", "v") and "no" end))
      end
    end))
    assert.equal("v v", values())
  end)

  it("warns of that once under a scheduler, as records does without a partition", function()
    local lines, host = {}, { wait = error, spawn = function() end }
    function host.log(line) lines[#lines + 1] = line end
    local hosted = assert(sediment.open(real.PATH, { transactional_id = id, scheduler = host }))
    finally(function() hosted:close() end)
    local topic = assert(hosted:topic(real.fresh(), { partitions = 2 }))
    for _ = 1, 2 do
      assert(hosted:transaction(function(tx)
        return nil, tx:append(topic, "k", "v", { partition = 0 }) and "no"
      end))
      assert.matches("^v", values(topic))
    end
    assert.equal(2, #lines)
    assert.matches("tx:abort.*topic '[^']+': records reads only", table.concat(lines))
  end)

  it("needs a transactional_id, which a local store ignores", function()
    assert.matches("transactional_id", real.fails("unsupported", real.open():transaction(error)))
    real.fails("readonly", real.open { transactional_id = id, readonly = true }:transaction(error))
    assert.error_matches(function() real.open { transactional_id = "" } end, "transactional_id")
    assert(assert(sediment.open(support.path(), { transactional_id = id })):close())
  end)

  it("sends nothing after an error, a read, a condition or 16 MiB", function()
    local state = new_table(1)
    local function run(f)
      return store:transaction(function(tx)
        tx:append(events, "k", "lost")
        f(tx)
      end)
    end
    assert.error_matches(function() run(function() error "mine" end) end, "mine")
    real.fails("unsupported", run(function(tx) tx:get(state, "k") end))
    real.fails("unsupported", run(function(tx) tx:put(state, "k", "v", { if_offset = false }) end))
    for _, method in ipairs { "add", "incr", "expire", "range" } do
      local argument = method == "expire" and "1s" or 1
      real.fails("unsupported", run(function(tx) tx[method](tx, state, "k", argument) end))
    end
    real.fails("unsupported", run(function(tx) tx:put(state, "k", "v", { keep_ttl = true }) end))
    real.fails("aborted", run(function(tx) tx:abort() end))
    local large, count = ("x"):rep(900 * 1024), 0
    real.fails("too_large", run(function(tx) tx:put(state, "k", large:rep(19)) end))
    real.fails("too_large", run(function(tx)
      while tx:append(events, "k", large) do count = count + 1 end
    end))
    assert.equal(18, count)
    local foreign = assert(real.open():topic(name))
    for pattern, f in pairs {
      ["topic of this store"] = function(tx) tx:append(foreign, "k", "v") end,
      ["table of this store"] = function(tx) tx:put(real.open():table(name), "k", "v") end,
      ["'append' %(value"] = function(tx) tx:append(events, "k", {}) end,
    } do
      assert.matches("transaction_spec.lua:%d+: bad.*" .. pattern, select(2, pcall(run, f)))
    end
    assert.equal(0, events:latest())
  end)

  it("aborts everything if a record is rejected, and carries on", function()
    local _, compacted = new_table(1)
    for code, f in pairs {
      invalid_record = function(tx) tx:append(compacted, nil, "no key") end,
      too_large = function(tx) tx:append(compacted, "k", ("x"):rep(2 * 1024 * 1024)) end,
      unknown_partition = function(tx) tx:append(compacted, "k", "v", { partition = 7 }) end,
    } do
      assert.matches("was not committed", real.fails(code, store:transaction(function(tx)
        tx:append(events, "k", "lost")
        f(tx)
      end)))
      assert(store:transaction(function(tx)
        tx:append(events, "k", "kept")
        tx:append(compacted, "k", "kept")
      end))
    end
    assert.equal("kept kept kept", values())
    assert.equal("kept kept kept", values(compacted))
  end)

  it("is fenced for good by another producer with its id", function()
    assert(append "first")
    local successor = real.open { transactional_id = id, timeout_ms = 3600000 }
    assert(successor:transaction(function() end))
    for _ = 1, 2 do assert.matches("was not committed", real.fails("fenced", append "lost")) end
    assert(events:append("k", "plain"))
    assert(successor:transaction(function(tx) tx:append(successor:topic(name), "k", "next") end))
    assert.equal("first plain next", values())
  end)

  it("commits offsets and their metadata with the records", function()
    local _, compacted = new_table(1)
    assert(events:append_batch { { value = "a" }, { value = "b" } })
    local consumer = assert(store:consumer { group = id, topics = { name } })
    real.await(20, function() return assert(consumer:poll()) and consumer:position(name) == 2 end)
    local function commit(key, what)
      return store:transaction(function(tx)
        tx:commit_offsets(consumer, what)
        tx:append(compacted, key, "out")
      end)
    end
    real.fails("invalid_record", commit(nil))
    assert.is_nil(consumer:committed(name))
    assert(commit "k")
    assert.equal(2, consumer:committed(name))
    assert(commit("k", { [name] = { [0] = { offset = 2, metadata = "state-1" } } }))
    assert(consumer:commit())
    assert.same({ 2, "state-1" }, { consumer:committed(name) })
    assert.equal("out out", values(compacted))
  end)

  it("is fenced by the group once its consumer has left or was evicted", function()
    assert(events:append("k", "in"))
    local function join(on)
      local consumer = assert(on:consumer { group = id, topics = { name } })
      assert(real.await(20, function() return assert(consumer:poll { timeout_ms = 100 }) end))
      return consumer
    end
    local consumer = join(store)
    assert.matches("was not committed", real.fails("fenced", store:transaction(function(tx)
      tx:append(events, "k", "lost")
      tx:commit_offsets(consumer)
      assert(consumer:close())
    end)))
    assert(append "kept")
    local slow = real.open { transactional_id = id, options = {
      ["max.poll.interval.ms"] = 6000, ["session.timeout.ms"] = 6000,
    } }
    consumer = join(slow)
    assert(real.await(30, function()
      return real.run "sleep 0.2" and assert(store:group(id)).members == 0
    end))
    real.fails("fenced", slow:transaction(function(tx) tx:commit_offsets(consumer) end))
    assert.is_nil(consumer:committed(name))
    assert.equal("in kept", values())
  end)

  it("is fenced by a rebalance between its polls, and takes them back unless it commits", function()
    assert(events:append("k", "in"))
    local options = { ["heartbeat.interval.ms"] = 100 }
    store = real.open { transactional_id = id, options = options }
    local consumer = assert(store:consumer { group = id, topics = { name } })
    local function poll() return assert(consumer:poll { timeout_ms = 100 }) end
    real.fails("fenced", store:transaction(function(tx)
      assert(real.await(20, poll))
      assert(assert(store:consumer { group = id, topics = { name } }):close())
      assert.equal(0, assert(real.await(20, poll))[1].offset)
      tx:commit_offsets(consumer)
    end))
    assert.has_error(function()
      store:transaction(function() error(assert(real.await(20, poll))[1].value) end)
    end, "in")
    assert(store:transaction(function(tx)
      assert.equal(0, assert(real.await(20, poll))[1].offset)
      tx:commit_offsets(consumer)
    end))
    assert.equal(1, consumer:committed(name))
  end)

  it("is stale while another producer's open transaction hides it from its table", function()
    local its_name = real.fresh()
    local other = real.open { transactional_id = real.fresh "id", timeout_ms = 8000 }
    local topic = assert(store:topic(its_name, { cleanup_policy = "compact" }))
    assert(real.await(60, function() return other:transaction(function() end) end))
    local state = assert(other:table(its_name))
    producers.leave_open(topic, its_name, id)
    local done, message, code, outcome = other:transaction(function(tx) tx:put(state, "a", "1") end)
    assert.same({ nil, "stale", "committed" }, { done, code, outcome }, message)
    assert(append "aborts the open one")
    assert(real.await(60, function() return state:update() and state:get "a" == "1" end))
  end)

  it("is aborted by the successor of a client that was killed in the middle", function()
    producers.leave_open(events, name, id)
    assert(append "kept")
    assert.equal("kept", values())
    assert.equal("lost kept", values(events, { isolation = "read_uncommitted" }))
  end)

  it("reports a timeout truthfully while the broker stands still", function()
    events, store = real.topic_of({}, { transactional_id = id, timeout_ms = 2000 })
    assert(real.await(30, function() return store:transaction(function() end) end))
    real.stand_still()
    local done, message = append "lost"
    real.go_on()
    assert.is_nil(done)
    assert.matches("was not committed", message)
    assert(real.await(30, function() return append "kept" end))
    assert.is_nil(values():find "lost")
  end)
end)
