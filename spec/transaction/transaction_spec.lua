-- store:transaction within one process.
local disk = require "disk"
local of = require "state"
local support = require "support"

local raised = support.raised

local function code_of(...) return select(3, ...) end

local function all_words(topic)
  local words = {}
  for p = 0, topic:partitions() - 1 do
    for word in support.words(topic:records { partition = p }):gmatch "%S+" do
      words[#words + 1] = word
    end
  end
  table.sort(words)
  return table.concat(words, " ")
end

for kind, options in pairs { memory = {}, shared = { shared = true } } do
  for _, partitions in ipairs { 1, 4 } do
    describe(("a transaction (%s table, %d partitions)"):format(kind, partitions), function()
      local path, store, topic, events, state
      before_each(function()
        path, store, topic = support.begin {
          cleanup_policy = "compact", delete_retention_ms = 0, partitions = partitions,
        }
        events = assert(store:topic("events", {}))
        of.put(topic, "a=10 b=0")
        state = assert(store:table("t", options))
      end)
      after_each(support.cleanup)

      local function transfer(tx)
        tx:put(state, "a", tx:get(state, "a") - 5)
        tx:put(state, "b", tx:get(state, "b") + 5)
        tx:append(events, "a", "paid")
        return "done", nil, 3
      end

      it("runs again if retention has deleted a value that it has read", function()
        assert(topic:alter { cleanup_policy = "delete" })
        for _, writes in ipairs { true, false } do
          local offset, p = state:put("n", "100")
          local runs = 0
          local _, seen = assert(store:transaction(function(tx)
            local value = writes and tx:incr(state, "n", 1, { init = 0 }) or tx:get(state, "n")
            runs = runs + 1
            if runs == 1 then assert(topic:delete_records(offset + 1, p)) end
            return value
          end))
          assert.same({ 2, writes and 1 or nil }, { runs, seen })
        end
      end)

      it("reports a commit that its table cannot show", function()
        local is_bad = false
        local its_options = { shared = options.shared, on_change = function()
          assert(not is_bad, "bad callback")
        end }
        local watched = assert(store:table("t", its_options))
        local done, message, code, outcome = store:transaction(function(tx)
          tx:put(watched, "a", "7")
          is_bad = true
        end)
        assert.same({ nil, "stale", "committed" }, { done, code, outcome })
        assert.matches("was committed, but table t .*bad callback", message)
        is_bad = false
        assert(watched:update())
        assert.equal("7", watched:get "a")
      end)

      it("becomes visible at once, or not at all if decode raises", function()
        local is_bad = true
        local numbers = assert(store:table("t", { decode = function(value, key)
          assert(not (is_bad and key == "b" and value + 0 > 0), "bad")
          return tonumber(value)
        end }))
        assert(store:transaction(transfer))
        assert.matches("bad", raised(numbers.update, numbers))
        assert.same({ 10, 0 }, { numbers:get "a", numbers:get "b" })
        is_bad = false
        assert(numbers:update())
        assert.same({ 5, 5 }, { numbers:get "a", numbers:get "b" })
      end)

      it("that only reads a shared table conflicts once at most", function()
        local runs = 0
        local function sum(tx)
          runs = runs + 1
          local a = tx:get(state, "a")
          support.elsewhere(function()
            assert(store:transaction(transfer))
            assert(state:put("new" .. runs, ("x"):rep(700000))) -- It makes the file be rewritten.
          end)
          return a + tx:get(state, "b"), tx:get(state, "new" .. runs)
        end
        local results = { store:transaction(sum, { retries = 3 }) }
        if not options.shared then return assert.equal("conflict", results[3]) end
        assert.same({ { true, 10 }, 2 }, { results, runs })
        local function write_sum(tx) tx:append(events, "sum", (sum(tx))) end
        assert.equal("conflict", code_of(store:transaction(write_sum, { retries = 2 })))
      end)

      -- Commits a transaction that reads a and writes b, and calls `disturb` in its first run.
      local function runs_with(disturb)
        local runs = 0
        assert(store:transaction(function(tx)
          runs = runs + 1
          local a = tx:get(state, "a")
          if runs == 1 then support.elsewhere(disturb) end
          tx:put(state, "b", a or "none")
        end))
        return runs, state:get "b"
      end

      it("commits everything, and returns the function's results", function()
        assert.same({ true, "done", nil, 3 }, { store:transaction(transfer, { sync = true }) })
        assert.equal("a=5 b=5", of.contents(state))
        assert.equal("a=paid", support.words(events:records()))
        store = of.reopen(path, store)
        assert.equal("a=5 b=5", of.contents(store:table("t", options)))
      end)

      it("reads its own writes, and hides them until it commits", function()
        assert(store:transaction(function(tx)
          tx:put(state, "a", 1)
          tx:delete(state, "b")
          tx:append(store:topic "t", "c", "3")
          tx:put(state, "d", "4", { ttl = "10ms" })
          assert.same({ "1", "3", "4" },
            { tx:get(state, "a"), tx:get(state, "c"), tx:get(state, "d") })
          assert.is_nil(tx:get(state, "b"))
          support.now = support.now + 10
          assert.equal("4", tx:get(state, "d")) -- One run sees one time.
          assert(state:update())
          assert.equal("a=10 b=0", of.contents(state))
        end))
        assert.equal("a=1 c=3", of.contents(state))
      end)

      it("propagates an error unchanged, and writes nothing", function()
        for _, failure in ipairs { "plain", {} } do
          assert.equal(failure, raised(store.transaction, store, function(tx)
            transfer(tx)
            error(failure, 0)
          end))
        end
        assert.same({ "a=10 b=0", 0 }, { all_words(topic), events:latest() })
      end)

      it("runs again after any change to a key that it has read", function()
        assert.same({ 2, "1" }, { runs_with(function() topic:append("a", "1") end) })
        assert.same({ 2, "2" }, { runs_with(function()
          topic:append_batch { { key = "a", value = "2" } }
        end) })
        assert.same({ 2, "none" }, { runs_with(function() state:delete "a" end) })
        assert.same({ 2, "3" }, { runs_with(function()
          support.now = support.now + 1
          topic:append("a", "3", { partition = partitions - 1 })
        end) })
      end)

      it("does not run again for other keys, however many", function()
        assert.same({ 1, "10" }, { runs_with(function()
          for i = 1, 3000 do topic:append("k" .. i, ("x"):rep(50)) end
          topic:append("b", "blind")
        end) })
      end)

      it("notices a deletion whose tombstone has expired", function()
        assert.same({ 2, "none" }, { runs_with(function()
          topic:append("a", nil)
          for _ = 1, 2 do
            support.now = support.now + 1000
            assert(topic:roll() and topic:compact { force = true })
          end
        end) })
      end)

      it("follows keys after partitions were added", function()
        assert.same({ 2, "7" }, { runs_with(function()
          assert(topic:alter { partitions = 7 })
          support.now = support.now + 1
          topic:append("a", "7")
        end) })
        assert(store:transaction(function(tx)
          tx:put(state, "a", "8")
          tx:delete(state, "b")
        end))
        for _ = 1, 2 do
          support.now = support.now + 1000
          assert(topic:roll() and topic:compact { force = true })
        end
        assert.equal("a=8", of.contents(store:table "t"))
      end)

      it("returns conflict once its retries are used up", function()
        local runs = 0
        assert.equal("conflict", code_of(store:transaction(function(tx)
          runs = runs + 1
          transfer(tx)
          support.elsewhere(topic.append, topic, "a", "10")
        end, { retries = 5 })))
        assert.same({ 6, 0 }, { runs, events:latest() })
      end)

      it("ignores an error that stale values have caused", function()
        local runs = 0
        assert(store:transaction(function(tx)
          runs = runs + 1
          local a = tx:get(state, "a")
          if runs == 1 then
            assert(support.elsewhere(function() return state:put("a", 4) and state:put("b", 6) end))
          end
          assert(a + tx:get(state, "b") == 10)
        end))
        assert.equal("4", state:get "a")
      end)

      it("reads a snapshot if its keys keep changing", function()
        assert(events:alter { cleanup_policy = "compact" })
        local totals, runs = assert(store:table("events", options)), 0
        local function disturb()
          assert(store:transaction(function(tx)
            tx:put(state, "a", tx:get(state, "a") - 1)
            tx:put(state, "b", tx:get(state, "b") + 1)
            tx:put(totals, "moved", (tx:get(totals, "moved") or 0) + 1)
          end))
        end
        local stored = state.stored
        rawset(state, "stored", function(...) return support.elsewhere(disturb) or stored(...) end)
        local ok, a, b, moved = store:transaction(function(tx)
          runs = runs + 1
          local a = tx:get(state, "a")
          support.elsewhere(disturb)
          return tonumber(a), tonumber(tx:get(state, "b")), tonumber(tx:get(totals, "moved"))
        end)
        assert.same({ true, 3, 6, 4, 4 }, { ok, runs, a, b, moved })
      end)

      it("checks if_offset", function()
        local offset = select(2, state:entry "a")
        local function put_if(key, expected)
          return store:transaction(function(tx)
            tx:append(events, nil, key)
            tx:put(state, key, "x", { if_offset = expected })
          end)
        end
        assert.equal("conflict", code_of(put_if("a", offset + 5)))
        assert.equal("conflict", code_of(put_if("a", false)))
        assert(put_if("a", offset) and put_if("new", false))
        assert.equal("conflict", code_of(put_if("a", offset)))
        assert.equal("nil=a nil=new", support.words(events:records()))
      end)

      it("fails as a whole if a topic was deleted or a record is rejected", function()
        assert.equal("invalid_record", code_of(store:transaction(function(tx)
          transfer(tx)
          tx:append(topic, nil, "a compacted topic needs keys")
        end)))
        assert.equal("unknown_partition", code_of(store:transaction(function(tx)
          transfer(tx)
          tx:append(events, "k", "v", { partition = 9 })
        end)))
        assert.equal("unknown_topic", code_of(store:transaction(function(tx)
          transfer(tx)
          assert(store:delete_topic "events" and store:topic("events", {}))
        end)))
        assert.equal("a=10 b=0", all_words(topic))
        events = store:topic "events"
        assert(store:transaction(transfer, { sync = true }))
        assert.equal(1, events:latest())
      end)

      it("only reads in a read-only store", function()
        assert(store:transaction(transfer))
        local reader = support.open(path, { readonly = true })
        local view = assert(reader:table("t", options))
        assert(store:transaction(transfer))
        assert.same({ true, "0", "10" }, { reader:transaction(function(tx)
          return tx:get(view, "a"), tx:get(view, "b")
        end) })
        assert.equal("readonly", code_of(reader:transaction(function(tx) tx:put(view, "a", 1) end)))
      end)
    end)
  end
end

describe("a transaction", function()
  local path, store, topic, events
  before_each(function()
    path, store, topic = of.begin()
    events = assert(store:topic("events", {}))
  end)
  after_each(support.cleanup)

  it("keeps a decoded value that it has changed to itself", function()
    for _, shared in ipairs { false, true } do
      local state = assert(store:table("t", { format = "json", shared = shared }))
      assert(state:put("a", { n = 1 }) and state:get "a")
      raised(store.transaction, store, function(tx)
        local a = tx:get(state, "a")
        a.n = 2
        assert.equal(1, state:get("a").n)
        tx:put(state, "a", a)
        assert.equal(2, tx:get(state, "a").n)
        error "abort"
      end)
      assert.equal(1, state:get("a").n)
    end
  end)

  it("keeps headers, timestamps, order and compression", function()
    assert(events:alter { compression_type = "zstd" })
    for _, count in ipairs { 2, 3000 } do
      local from = events:latest()
      assert(store:transaction(function(tx)
        for i = 1, count do tx:append(events, i, i, { timestamp = i, headers = { h = "v" } }) end
      end))
      local records = support.collect(events:records { from = from })
      assert.equal(count, #records)
      assert.same({ offset = from + count - 1, key = tostring(count), value = tostring(count),
        timestamp = count, headers = { { "h", "v" } } }, records[count])
    end
    assert.same({}, store:verify().problems)
  end)

  it("may exceed max.message.bytes, up to 16 MiB", function()
    local value, added = ("x"):rep(500000), 0
    local function append(count)
      return store:transaction(function(tx)
        for i = 1, count do
          tx:append(events, nil, value)
          added = i
        end
      end)
    end
    assert.same({ "too_large", 33, 0 }, { code_of(append(1e6)), added, events:latest() })
    assert(append(33))
    assert.equal(33, #support.collect(events:records()))
    value = ("x"):rep(2000000)
    assert.same({ "too_large", 33 }, { code_of(append(1)), events:latest() })
  end)

  it("commits a consumer's positions with its output", function()
    of.put(topic, "a=1 b=2")
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert.equal(2, #consumer:poll())
    raised(store.transaction, store, function(tx) error(tx:commit_offsets(consumer)) end)
    assert.is_nil(consumer:committed "t")
    assert(store:transaction(function(tx)
      tx:append(events, "sum", 3)
      tx:commit_offsets(consumer)
    end))
    assert.same({ 2, 1 }, { (consumer:committed "t"), events:latest() })
  end)

  it("polls the same records again when it runs again", function()
    of.put(topic, "a=1 b=2 c=3")
    local state = assert(store:table "events")
    local consumer, runs = assert(store:consumer { group = "g", topics = { "t" } }), 0
    assert(store:transaction(function(tx)
      runs = runs + 1
      tx:put(state, "seen", (tx:get(state, "seen") or "") .. consumer:poll({ max = 1 })[1].key)
      if runs == 1 then support.elsewhere(events.append, events, "seen", "-") end
      tx:commit_offsets(consumer)
    end))
    assert.same({ "-a", 1 }, { state:get "seen", (consumer:committed "t") })
  end)

  for _, resumes in ipairs { false, true } do
    it("loses its records to the consumer's next user; resumed: " .. tostring(resumes), function()
      of.put(topic, "a=1 b=2 c=3")
      local consumer, waits = assert(store:consumer { group = "g", topics = { "t" } }), true
      local function copy(tx)
        for _, r in ipairs(consumer:poll { max = 2 }) do tx:append(events, r.key, r.value) end
        if waits then coroutine.yield() end
        tx:commit_offsets(consumer)
      end
      local first = coroutine.wrap(function() return store:transaction(copy) end)
      first()
      waits = false
      assert(store:transaction(copy))
      assert(resumes and first() or store:transaction(copy))
      assert.equal("a=1 b=2 c=3", support.words(events:records()))
      assert.equal(3, (consumer:committed "t"))
    end)
  end

  it("rejects a bad record when it is written", function()
    for code, arguments in pairs {
      invalid_timestamp = { "k", "v", { timestamp = -5 } }, invalid_record = { nil, "v" },
      too_large = { "k", ("x"):rep(1050000) }, unknown_partition = { "k", "v", { partition = 1 } },
    } do
      assert.equal(code, code_of(store:transaction(function(tx)
        tx:append(topic, arguments[1], arguments[2], arguments[3])
        error "it was accepted"
      end)))
    end
  end)

  it("writes nothing for a consumer that has lost its partition", function()
    assert(topic:alter { partitions = 2 })
    for p = 0, 1 do topic:append("k", "v", { partition = p }) end
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert.equal(2, #consumer:poll())
    assert.equal("fenced", code_of(store:transaction(function(tx)
      tx:append(events, "k", "v")
      tx:commit_offsets(consumer)
      assert(store:consumer { group = "g", topics = { "t" } })
    end)))
    assert.equal(0, events:latest())
  end)

  it("rejects bad arguments, and a tx that has ended", function()
    local state, other = assert(store:table "t"), support.topic()
    local function fails(text, f)
      assert.matches(text, raised(store.transaction, store, f), 1, true)
    end
    fails("function expected", "f")
    fails("a topic of this store expected", function(tx) tx:append(other, "k", "v") end)
    fails("a topic of this store expected", function(tx) tx:append(state, "k", "v") end)
    fails("sediment.table expected", function(tx) tx:get(topic, "k") end)
    fails("use delete", function(tx) tx:put(state, "k") end)
    fails("bad argument", function(tx) tx:put(state, "k", {}) end)
    fails("sync", function(tx) tx:append(topic, "k", "v", { sync = true }) end)
    fails("if_offset", function(tx) tx:put(state, "k", "v", { if_offset = "x" }) end)
    local _, tx = store:transaction(function(tx) return tx end)
    assert.matches("use after close", raised(tx.append, tx, topic, "k", "v"))
    fails("use after close", function(inner)
      inner:append(topic, "k", "v")
      store:close()
    end)
  end)

  it("has a journal only from the first commit until the store is closed", function()
    local function journal() return disk.list(path, "sediment.journal") end
    assert(topic:append("k", "v") and store:transaction(function() end, { sync = true }))
    assert.same({}, journal())
    local topics = disk.read(path .. "/sediment.topics")
    assert(store:transaction(function(tx) tx:append(topic, "k", "v") end))
    assert.equal(2, #journal())
    assert(store:close())
    assert.same({ {}, topics }, { journal(), disk.read(path .. "/sediment.topics") })
  end)

  it("leaves no erased value in the journal", function()
    assert(store:transaction(function(tx) tx:append(topic, "k", "top-secret") end, { sync = true }))
    assert(topic:erase "k")
    assert.are_not.equal(0, disk.run("grep -rq top-secret '" .. path .. "'"))
  end)

  it("makes what it has read durable with sync", function()
    local state = assert(store:table "t")
    for i, writes in ipairs { false, true } do
      assert(topic:append("k", "v"))
      assert(store:transaction(function(tx)
        if tx:get(state, "k") and writes then tx:append(events, "k", "v") end
      end, { sync = true }))
      assert.equal(i, topic:stats().partitions[0].durable_offset)
    end
  end)

  it("obeys flush.messages", function()
    assert(events:alter { flush_messages = 2 })
    for _ = 1, 3 do assert(store:transaction(function(tx) tx:append(events, "k", "v") end)) end
    assert.equal(2, events:stats().partitions[0].durable_offset)
  end)
end)
