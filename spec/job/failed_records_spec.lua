-- A record is committed only if nothing failed while it was handled.
local fixture = require "job.fixture"
local new_loop = require "lifecycle.loop"
local support = require "support"

local drain, fails = fixture.drain, fixture.fails

local OVERSIZE = ("x"):rep(2000)
local SMALL = { max_message_bytes = 1000 }
local COMPACTED = { cleanup_policy = "compact", max_message_bytes = 1000 }

local store, input

local function begin()
  store, input = fixture.begin()
  for n = 1, 3 do assert(input:append("k", n)) end
  assert(store:topic("out", SMALL) and store:topic("rows", COMPACTED))
end

local function committed()
  local group = store:group "g"
  return group and group.offsets.t and group.offsets.t[0].offset or 0
end

local function letters() return store:topic "bad":latest() end

for kind, fields in pairs {
  ["without state"] = {},
  ["with tables"] = { tables = {} },
  ["with a checkpoint and a key"] = { checkpoint = true, key = function(r) return r.key end },
  ["with an exactly-once checkpoint"] = { exactly_once = true, format = "json" },
} do
  describe("a job " .. kind, function()
    before_each(begin)
    after_each(fixture.cleanup)

    -- Its second record returns the results of `act`, which gets the job's handles.
    local function script(act, more)
      local own, built = {}, { group = "g", topics = { "t" } }
      function built.init(_, given)
        own.store, own.out, own.rows = given, given:topic "out", given:kv "rows"
      end
      function built.on_record(record)
        if record.offset == 1 then return act(own) end
      end
      for _, given in ipairs { fields, more } do
        for name, value in pairs(given) do built[name] = value end
      end
      return built, own
    end

    local function put_and_return(...)
      local first, second = ...
      return function(own)
        own.store:transaction(function(tx)
          tx:put(own.rows, "k", "v")
          return first, second
        end)
      end
    end

    for name, act in pairs {
      ["returns nil with a message"] = function() return nil, "no" end,
      ["returns false with a message"] = function() return false, { message = "no" } end,
      ["returns a conflict"] = function(own)
        assert(own.rows:put("k", "v"))
        return own.rows:add("k", "w")
      end,
      ["returns a transaction that has failed before its first write"] = function(own)
        return own.store:transaction(function() return nil, "no" end)
      end,
      ["ignores a failed append"] = function(own) own.out:append("k", OVERSIZE) end,
      ["ignores a failed append with options"] = function(own)
        own.out:append("k", OVERSIZE, { sync = true })
      end,
      ["ignores a failed batch"] = function(own) own.out:append_batch { { value = OVERSIZE } } end,
      ["ignores a failed put"] = function(own) own.rows:put("k", OVERSIZE) end,
      ["ignores a failed add"] = function(own) own.rows:add("k", OVERSIZE) end,
      ["ignores incr of a missing key"] = function(own) own.rows:incr("missing", 1) end,
      ["ignores a failed transaction"] = function(own)
        own.store:transaction(function(tx) tx:append(own.out, "k", OVERSIZE) end)
      end,
      ["ignores a transaction that has returned a failure"] = put_and_return(nil, "no"),
      ["returns the offset of a later write"] = function(own)
        own.out:append("k", OVERSIZE)
        return own.out:append("k", "v")
      end,
    } do
      it("fails a record that " .. name, function()
        fails("script", "in record t%-0@1", (script(act)))
        assert.is_true(committed() <= 1)
        assert(drain((script(act, { dead_letter = "bad" }))))
        assert.same({ 3, 1 }, { committed(), letters() })
      end)
    end

    it("commits a record that has had no failure, or has handled it", function()
      for _, act in ipairs {
        function() return nil end,
        function() return false end,
        function(own) return own.rows:put("k", "v") end,
        function(own) return assert(own.out:append("k", "v")) end,
        function(own) own.rows:add("k", "w") end,
        function(own) own.rows:put("k", "w", { if_offset = 99 }) end,
        function(own) own.rows:expire("missing", "1m") end,
        function(own) own.store:transaction(function(tx) tx:abort() end) end,
        function(own) own.store:transaction(function(tx) tx:add(own.rows, "k", "w") end) end,
        function(own) return not own.out:append("k", OVERSIZE) end,
        function() support.topic(SMALL):append("k", OVERSIZE) end,
      } do
        assert.equal(3, assert(drain(script(act), { from = "earliest" })).records)
      end
    end)

    it("stops if a hook returns a failure", function()
      for _, name in ipairs { "init", "on_commit" } do
        local hook = { [name] = function() return nil, "not now" end }
        fails("script", "not now", (script(function() end, hook)))
        assert.equal(0, committed())
      end
    end)

    it("makes a dead letter of a tombstone whose key does not fit its format", function()
      assert(input:alter { cleanup_policy = "compact" } and input:append("k", nil))
      assert(drain((script(nil, { dead_letter = "bad", key_format = "int32" }))))
      assert.same({ 4, 4 }, { committed(), letters() })
    end)

    it("stops if a hook ignores a failed write", function()
      local built, own = script(function() end)
      function built.on_commit() own.out:append("k", OVERSIZE) end
      fails("script", "append in topic 'out' failed: .*in on_commit", built)
      assert.equal(0, committed())
    end)

    for name, act in pairs {
      append = function(own) own.out:append("k", "v") end,
      append_async = function(own) own.out:append_async("k", "v") end,
      put = function(own) own.rows:put("k", "v") end,
      transaction = put_and_return(),
      ["caught append"] = function(own) return not pcall(own.out.append, own.out, "k", "v") end,
    } do
      it(("stops at its %s to a topic that it reads for lack of from"):format(name), function()
        local more = { topics = { "t", "rows", out = SMALL }, dead_letter = "bad" }
        fails("script", "list its input topics in `from`", (script(act, more)))
        assert.same({ 0, 0, 0 },
          { letters(), store:topic "out":latest(), store:topic "rows":latest() })
        more.from = { "t" }
        assert(drain(script(act, more), { from = "earliest" }))
        assert.equal(3, committed())
      end)
    end

    it("may append to its only topic", function()
      assert(drain((script(function(own) own.store:topic "t":append("k", 4) end))))
      assert.equal(4, input:latest())
    end)

    it("makes no dead letter of a tombstone, if its topic is compacted", function()
      local built = script(nil, { dead_letter = "bad" })
      function built.on_record(record) assert(record.value, "no value") end
      assert(input:append("k", nil) and drain(built))
      assert(input:alter { cleanup_policy = "compact" } and input:append("k", nil))
      fails("script", "no value.*never a dead letter.*t%-0@4", built)
      assert.same({ 4, 1 }, { committed(), letters() })
    end)
  end)
end

describe("an exactly-once job", function()
  before_each(begin)
  after_each(fixture.cleanup)

  local function script(fields) return fixture.script({ tables = { n = {} } }, fields) end

  it("keeps a window whose on_close returns a failure", function()
    support.now = support.now + 1000
    assert(input:append("k", 4))
    local closed
    local window = { size_ms = 1000, grace_ms = 0, on_close = function() return false, "503" end }
    local built = script { windows = { w = window }, on_record = function(record, db)
      db.w:add("k", record, function(n) return (n or 0) + 1 end)
    end }
    fails("script", "503.*in on_close", built)
    function window.on_close(_, n) closed = n end
    assert(drain(built))
    assert.equal(3, tonumber(closed))
  end)

  it("discards the other writes of a record whose write has failed", function()
    assert(drain(script { dead_letter = "bad", on_record = function(record, db)
      db.n:incr("all", 1, { init = 0 })
      if record.offset == 1 then db.n:incr("missing", 1) end
    end }))
    assert.same({ all = "2" }, fixture.contents "n")
  end)

  for name, write in pairs {
    append = function(out) out:append("k", "v") end,
    append_batch = function(out) out:append_batch { { value = "v" } } end,
    append_async = function(out) out:append_async("k", "v") end,
    incr = function(_, rows) rows:incr("k", 1, { init = 0 }) end,
    ["caught put"] = function(_, rows) pcall(rows.put, rows, "k", "v") end,
    transaction = function(out) store:transaction(function(tx) tx:append(out, "k", "v") end) end,
  } do
    it(("stops before the %s through its program's handle"):format(name), function()
      local out, rows = assert(store:topic "out"), assert(store:kv "rows")
      fails("script", "program's own handle", script {
        dead_letter = "bad", on_record = function() write(out, rows) end,
      })
      assert.same({ 0, 0, 0, 0 },
        { committed(), letters(), out:latest(), store:topic "rows":latest() })
      write(out, rows)
      assert.equal(1, out:latest() + store:topic "rows":latest())
    end)
  end

  it("may read through its program's handles", function()
    local rows = assert(store:kv "rows")
    assert(rows:put("k", "v"))
    assert(drain(script { on_record = function(_, db)
      local _, value = assert(store:transaction(function(tx) return tx:get(rows, "k") end))
      return db.n:put(value, rows:get "k")
    end }))
    assert.same({ v = "v" }, fixture.contents "n")
  end)

  it("commits what on_done writes, although no record has come", function()
    for _, day in ipairs { "mo", "tu" } do
      assert(drain(script {
        on_record = function() end, on_done = function(db) return db.n:put(day, "x") end,
      }))
    end
    assert.same({ mo = "x", tu = "x" }, fixture.contents "n")
  end)
end)

describe("a job with on_batch", function()
  before_each(begin)
  after_each(fixture.cleanup)

  it("sends a batch again if it has ignored a failed write", function()
    local out, calls = store:topic "out", 0
    assert(drain { group = "g", topics = { "t" }, on_batch = function()
      calls = calls + 1
      out:append("k", calls == 1 and OVERSIZE or "v")
    end })
    assert.same({ 2, 1 }, { calls, out:latest() })
  end)

  for how, report in pairs { raised = assert, returned = function(...) return ... end } do
    it("sends a batch again if it has " .. how .. " the failure of a write", function()
      local out, calls = store:topic "out", 0
      assert(drain { group = "g", topics = { "t" }, on_batch = function()
        calls = calls + 1
        if calls == 1 then return report(out:append("k", OVERSIZE)) end
      end })
      assert.same({ 2, 3 }, { calls, committed() })
    end)
  end

  it("sends the next batch after it has handled a failed write", function()
    local out, calls = store:topic "out", 0
    assert(drain { group = "g", topics = { "t" }, batch = { max = 1 }, on_batch = function()
      calls = calls + 1
      return not out:append("k", OVERSIZE)
    end })
    assert.same({ 3, 3 }, { calls, committed() })
  end)
end)

describe("a job under a scheduler", function()
  before_each(begin)
  after_each(fixture.cleanup)

  -- Runs the job, and calls `meanwhile` whenever that has yielded. Returns its stats.
  local function run(script, meanwhile)
    local scheduler, turn = new_loop()
    function scheduler.log() end
    local own = support.open(fixture.path, { scheduler = scheduler })
    local out = assert(own:topic "out")
    local job = assert(own:job(script(own, out)))
    for _ = 1, 20000 do
      if committed() == 3 or job:stats().state == "failed" then break end
      turn()
      meanwhile(out)
    end
    return job:stats()
  end

  for kind, tables in pairs { ["without state"] = false, ["with tables"] = {} } do
    it(kind .. " ignores the writes of other coroutines", function()
      local is_waiting, writes = false, 0
      local stats = run(function(_, out)
        return { group = "g", topics = { "t" }, tables = tables or nil, on_record = function()
          is_waiting = true
          out:wait(out:latest(), 1000)
          is_waiting = false
        end }
      end, function(out)
        if not is_waiting then return end
        writes = writes + 1
        assert(not out:append("k", OVERSIZE) and out:append("k", "v"))
      end)
      assert.same({ 3, nil, true }, { committed(), stats.error, writes >= 3 })
    end)
  end

  it("fails a record whose append has failed", function()
    local stats = run(function(_, out)
      local function on_record() out:append("k", OVERSIZE, { sync = true }) end
      return { group = "g", topics = { "t" }, on_record = on_record }
    end, function() end)
    assert.matches("append in topic 'out' failed", stats.error)
  end)
end)
