-- A job must not report success with a wrong result.
local fixture = require "job.fixture"
local last_header = require "sediment.metadata.last_header"
local support = require "support"

local drain, script, words = fixture.drain, fixture.script, fixture.words
local DAY = 86400000
local store, input

local function warnings(...) return table.concat(assert(drain(...)).warnings, "\n") end

-- `f` gets the table c, the record and the job's store.
local function with_table(f, more)
  local c, job_store
  return script({
    init = function(_, own) c, job_store = assert(own:kv "c"), own end,
    on_record = function(r) f(c, r, job_store) end,
  }, more)
end

describe("a job", function()
  before_each(function() store, input = fixture.begin() end)
  after_each(fixture.cleanup)

  it("does not warn of a condition that does not hold, or of a dead letter's error", function()
    assert(input:append("a", 1) and input:append("a", 1))
    assert.matches("^the job sets records aside[^\n]*$", warnings(with_table(function(c, r, own)
      c:expire("none", "1ms")
      own:transaction(function(tx) tx:abort() end)
      own:transaction(function(tx) tx:expire(c, "none", "1ms") end)
      if c:add(r.key, 1) then assert(c:incr "none") end
    end, { dead_letter = "dead" })))
  end)

  it("warns if its checkpoint may have a failed record's changes", function()
    assert(input:append("a", 1) and input:append("a", 1))
    local function on_record(_, state)
      state.n = 1
      error "no"
    end
    local list = drain(script { checkpoint = true, dead_letter = "d", on_record = on_record })
    assert.equal(2, #list.warnings)
    assert.matches("failed record has changed `state`", list.warnings[2])
  end)

  for name, read in pairs {
    key = function(tx, c) return tx:get(c, "limit") end,
    range = function(tx, c) return tx:range(c, { prefix = "l" })() end,
  } do
    it("notices a change of a " .. name .. " that a transaction has only read", function()
      local other, changed = assert(store:kv "c"), "else"
      local function f(c, _, own)
        assert(own:transaction(function(tx)
          tx:append(own:topic("out", {}), "k", read(tx, c) or "none")
        end))
        assert(support.aside(store:kv "c", "put", changed, 1))
      end
      local saving = { checkpoint = true, group = "h" }
      assert(input:append("a", 1) and drain(with_table(f, saving)) and drain(with_table(f)))
      assert.no_matches("another writer", fixture.log)
      assert(input:append("a", 1))
      changed = "limit"
      fixture.conflicts("limit", with_table(f))
      assert(other:delete "limit")
      assert.matches("another writer has changed table 'c'", warnings(with_table(f, saving)))
    end)
  end

  it("without state warns if an input has gained partitions, unless it has an order", function()
    assert(store:topic("u", {}))
    local fields = { group = "g", topics = { "u", "t" }, on_record = type }
    assert.equal("", warnings(fields))
    assert(input:alter { partitions = 2 })
    assert.matches("^topic 't' has gained partitions[^\n]*$", warnings(fields))
    fields.order = "timestamp"
    assert.equal("", warnings(fields))
  end)

  it("commits although a table that its transaction has only read is recreated", function()
    assert(input:append("a", 1) and store:kv("c"):put("limit", 1))
    assert(drain(with_table(function(c, _, own)
      local out = assert(own:topic("out", {}))
      assert(own:transaction(function(tx) tx:append(out, "k", tx:get(c, "limit")) end))
      assert(store:delete_topic "c" and store:kv "c")
    end, { checkpoint = true })))
    assert.equal("k=1", words "out")
  end)

  it("keeps a dead letter and its time, whatever its deadline", function()
    local time = support.now - 5
    assert(input:append("a", 1, { ttl = "1ms", timestamp = time }))
    assert(drain(script { dead_letter = "dead", on_record = error }))
    support.now = support.now + DAY
    assert(store:maintain())
    local headers = support.collect(store:topic("dead"):records())[1].headers
    assert.equal(time, tonumber(last_header(headers, "__sediment.errors.timestamp") or ""))
    assert.equal("1", (store:table("dead"):get "a"))
  end)

  describe("with a window", function()
    local function counting(more, time_of)
      local window, out
      return script({
        init = function(_, own)
          out = assert(own:topic("out", {}))
          window = assert(own:window("w", {
            size_ms = 100, grace_ms = 0, on_close = function(key, n) assert(out:append(key, n)) end,
          }))
        end,
        on_record = function(r)
          window:add("n", time_of and time_of(r) or r, function(n) return (n or 0) + 1 end)
        end,
      }, more)
    end

    local function close_all()
      support.now = support.now + 200
      assert(input:append("last", 1))
    end

    for name, time_of in pairs {
      record = false, payload = function(r) return { timestamp = r.timestamp } end,
    } do
      it("does not count a renewal, with the time of the " .. name, function()
        local state = assert(store:table "t")
        assert(state:put("a", 1, { ttl = "1h" }) and state:expire("a", "2h"))
        close_all()
        assert(drain(counting({}, time_of)))
        assert.equal("n=1", words "out")
      end)
    end

    it("does not count the removal of a deadline", function()
      local state = assert(store:table "t")
      assert(state:put("a", 1, { ttl = "1h" }) and state:expire("a", false))
      close_all()
      assert(drain(counting()))
      assert.equal("n=1", words "out")
    end)

    it("rejects settings that have an unknown member", function()
      assert(input:append("a", 1) and drain(counting()))
      local windows = assert(store:kv "w")
      local known = windows:get("t"):sub(1, -2)
      for _, rest in ipairs { ',"other":1}', ',"expiring":"t","other":1}', "}x" } do
        assert(windows:put("t", known .. rest))
        assert.matches("has other keys", select(2, drain(counting())) or "")
      end
    end)

    it("counts a new value that was given the headers of a renewal", function()
      local state = assert(store:table "t")
      assert(state:put("a", 1) and state:expire("a", "2h"))
      assert(state:put("a", 2, { headers = support.collect(input:records())[2].headers }))
      close_all()
      assert(drain(counting()))
      assert.equal("n=2", words "out")
    end)

    it("marks a renewal unless coalescing drops the value's own record", function()
      assert(input:append("a", 1) and store:kv("c"):put("old", 1))
      local c
      assert(drain(script {
        init = function(_, own) c = assert(own:kv("c", { coalesce = true })) end,
        on_record = function()
          assert(c:put("new", 1) and c:expire("new", "1d"))
          assert(c:expire("old", "5ms") and c:expire("old", false))
        end,
      }))
      local marked = {}
      for _, key, _, _, headers in store:topic("c"):records { from = 1 } do
        marked[key] = last_header(headers, "sediment.renewal") ~= nil
      end
      assert.same({ new = false, old = true }, marked)
    end)

    for _, keys in ipairs { "aab", "baa" } do
      it("stops if compaction has removed unread records of " .. keys, function()
        assert(input:alter { cleanup_policy = "compact" })
        assert.equal("", warnings(counting()))
        for key in keys:gmatch "." do assert(input:append(key, 1)) end
        assert(input:roll() and input:compact())
        fixture.fails("policy", "compaction has removed records of topic 't'", counting())
        assert.matches("compaction has removed", warnings(counting(), { keep_state = true }))
        assert.matches("compaction", warnings(with_table(type, { group = "h", rebuild = false })))
        assert.equal("", warnings(with_table(type, { group = "i" })))
        close_all()
        assert.equal("", warnings(counting()))
      end)
    end

    it("lets no tombstones hold up their partition", function()
      assert(input:alter { partitions = 2 })
      for i = 1, 100 do
        assert(input:append("a", 1, { timestamp = 10 * i, partition = i % 2 }))
        for key = 1, i == 10 and 600 or 0 do assert(input:append(key, nil, { partition = 0 })) end
      end
      assert.equal(0, drain(counting()).late)
    end)

    it("keeps a late record and its time", function()
      for _, time in ipairs { 100, 200, 150 } do
        assert(input:append("a", 1, { timestamp = time }))
      end
      assert(drain(counting()))
      local late = assert(store:topic "w.late")
      local headers = support.collect(late:records())[1].headers
      assert.equal("150", last_header(headers, "__sediment.errors.timestamp"))
    end)
  end)
end)
