-- store:transaction on a real broker. schedulers_spec.lua and nginx_spec.lua have the threaded
-- variant, and spec/c/kafka_transaction_test.c has lost responses.
local mistakes = require "sediment.base.mistakes"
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
        assert(support.elsewhere(events.append, events, "k", "plain"))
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

  for variant, host in pairs {
    ["that blocks"] = false, ["with a scheduler"] = { wait = error, spawn = function() end },
  } do
    describe("through a store " .. variant, function()
      local own, topic

      before_each(function()
        own = assert(sediment.open(real.PATH, { transactional_id = id, scheduler = host or nil }))
        topic = assert(own:topic(name))
      end)
      after_each(function() own:close() end)

      it("aborts if its function writes and returns nil and a message", function()
        assert.same({ true, nil, "no" }, { own:transaction(function() return nil, "no" end) })
        assert.same({ nil, "no", "aborted" },
          { own:transaction(function(tx) return nil, tx:append(topic, "k", "v") and "no" end) })
        assert.equal(0, topic:latest())
      end)

      it("rejects the writes that bypass it", function()
        local state = assert(own:table(name))
        assert(topic:append_async("k", "before"):wait()) -- The next one could take the short path.
        for _, write in ipairs {
          function() assert(topic:append("k", "v")) end,
          function() assert(topic:append_async("k", "v")) end,
          function() assert(topic:append_batch { { key = "k", value = "v" } }) end,
          function() assert(state:put("k", "v")) end,
          function() assert(state:delete "k") end,
          function() assert(own:transaction(function() end)) end,
        } do
          local _, raised = pcall(own.transaction, own, write)
          assert.matches("^[^:]*transaction_spec.lua:%d+: ", raised)
          assert.is_true(mistakes.is(raised))
        end
        assert(topic:append("k", "after"))
        assert.equal("before after", values())
      end)

      it("lets other coroutines and callbacks write", function()
        local function on_done() assert(topic:append("k", "callback")) end
        local pending = assert(topic:append_async("k", "first", { on_done = on_done }))
        assert(own:transaction(function(tx)
          assert(pending:wait())
          assert(support.elsewhere(topic.append_async, topic, "k", "other"):wait())
          tx:append(topic, "k", "inside")
        end))
        assert(real.await(10, function() return values() == "first callback other inside" end))
      end)
    end)
  end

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
    assert(support.elsewhere(events.append, events, "k", "plain"))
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
