local fixture = require "job.fixture"
local support = require "support"
local times = require "sediment.base.times"

local drain, fails, words = fixture.drain, fixture.fails, fixture.words
local store, input, window, out

local function sum(total, r) return (total or 0) + assert(tonumber(r.value)) end

local function job(options, more)
  return fixture.script({
    init = function(_, own)
      out = assert(own:topic("out", {}))
      local all = { size_ms = 100, grace_ms = 0 }
      function all.on_close(key, value, start) assert(out:append(key .. start, value)) end
      for name, value in pairs(options or {}) do all[name] = value end
      window = assert(own:window("w", all))
    end,
    on_record = function(r) window:add(r.key, r, sum) end,
  }, more)
end

-- "a120" is a record of the key a, at 120 ms.
local function fill(text, p)
  for key, timestamp in text:gmatch "(%a)(%d+)" do
    assert(input:append(key, 1, { timestamp = tonumber(timestamp), partition = p }))
  end
end

describe("a window", function()
  before_each(function() store, input = fixture.begin() end)
  after_each(fixture.cleanup)

  for _, checkpoint in ipairs { false, true } do
    local kind = { checkpoint = checkpoint }

    it("closes once after its grace, with checkpoint = " .. tostring(checkpoint), function()
      fill "a100 b150 a219 a199"
      assert(drain(job({ grace_ms = 20 }, kind)))
      assert.equal("", words "out")
      fill "a220 b199"
      assert.equal(1, drain(job({ grace_ms = 20 }, kind)).late)
      assert.same({ "a100=2 b100=1", "b=1" }, { words "out", words "w.late" })
      assert.matches("too late.*'w.late'", fixture.log)
      assert.equal(2, store:kv("w"):count())
    end)

    it("continues without an erased key, with checkpoint = " .. tostring(checkpoint), function()
      assert(store:topic("w", { cleanup_policy = "compact", partitions = 3 }))
      fill "a100 c100"
      assert(drain(job({}, kind)))
      fill "a200 b200 t200"
      assert(drain(job({}, kind)))
      local report = assert(store:topic("w"):erase { "a", "c", "t", "0b" })
      assert.same({ 4, { "0b" }, { "t" } }, { report.records, report.absent, report.other_topics })
      assert.not_matches("0[act]=", support.words(store:topic("w"):records { partition = "all" }))
      fill "a201 b300"
      assert(drain(job({}, kind)))
      assert.equal("a100=1 c100=1 a200=1 b200=1", words "out")
    end)

    it("is emptied by from, with checkpoint = " .. tostring(checkpoint), function()
      fill "a100 a200 a300 a400"
      assert(drain(job({}, kind)))
      fails("policy", "size_ms .* from 100 to 200", job({ size_ms = 200 }, kind))
      assert(store:delete_topic "out" and store:delete_group "g")
      fails("policy", "from", job({}, kind))
      assert(drain(job({ size_ms = 200 }, kind), { from = "earliest" }))
      assert.equal("a0=1 a200=2", words "out")
    end)
  end

  it("skips the tombstones of expired keys, and warns once", function()
    local function count(n) return (n or 0) + 1 end
    for key in ("ab"):gmatch "." do assert(input:append(key, 1, { ttl = "1ms" })) end
    local start = support.now - support.now % 100
    support.now = support.now + 200
    assert(store:maintain() and input:append("c", 1))
    assert.equal("a=1 b=1 a- b- c=1", support.words(input:records()))
    assert(drain(job({}, { on_record = function(r) window:add("n", r, count) end })))
    assert.equal(("n%d=2"):format(start), words "out")
    assert.equal(1, select(2, fixture.log:gsub("skip records without a value, such as t%-0@", "")))
  end)

  it("hops, and reports a record that only some of its windows get", function()
    local late = {}
    fill "a110 a160 a120 a500"
    assert(drain(job { step_ms = 50, on_late = function(r, ...) late = { r.offset, ... } end }))
    assert.same({ "a50=1 a100=3 a150=1", { 2, "a", "late" } }, { words "out", late })
  end)

  it("merges partitions, and lets no record from the future hold one up", function()
    assert(input:alter { partitions = 2, message_timestamp_after_max_ms = 2 ^ 50 })
    fill(("a100 a%.0f a200 a300"):format(support.now * 2), 0)
    fill("a110 a210 a310 a410", 1)
    assert.equal(1, drain(job({}, { dead_letter = "dead" })).late)
    assert.same({ "a100=2 a200=2 a300=2", "a=1" }, { words "out", words "dead" })
  end)

  for count = 1, 2 do
    it("ignores a time that was in the future when it was appended: " .. count, function()
      assert(input:alter { partitions = count })
      fill("a100 b9000", 0)
      for p = 0, count - 1 do fill(("a110"):rep(30) .. ("a210"):rep(30) .. "a9100", p) end
      assert.equal(0, drain(job()).late)
      assert.equal(("a100=%d a200=%d b9000=1"):format(1 + 30 * count, 30 * count), words "out")
    end)
  end

  for count = 1, 2 do
    for name, case in pairs {
      ["near the log's end"] = { "b9000", 1 },
      ["twice"] = { "b9000 b9001", 30 },
      ["three times, near the log's end"] = { "b9000 b9001 b9002", 1 },
    } do
      it(("ignores such a time %s: %d"):format(name, count), function()
        assert(input:alter { partitions = count })
        fill("a100 " .. case[1] .. ("a110"):rep(case[2]) .. ("a210"):rep(case[2]), 0)
        assert.equal(0, drain(job()).late)
        assert.equal(("a100=%d"):format(1 + case[2]), words "out")
      end)
    end
  end

  it("takes a few older records after its first for late ones, unless they are far", function()
    fill "a9000 a8800"
    assert.equal(1, drain(job()).late)
    fill "a90000 a9100"
    assert.equal(0, drain(job(), { from = 2 }).late)
  end)

  describe("with the time in the payload", function()
    local function on_record(r)
      window:add(r.key, { timestamp = tonumber(r.value), value = 1 }, sum)
    end

    it("ignores a time that is far ahead of its record's", function()
      for i, time in ipairs { 100, 9000, 9001, 110, 200 } do
        assert(input:append("a", time, { timestamp = 200 + i }))
      end
      local stats = drain(job({}, { on_record = on_record }))
      assert.same({ 0, "a100=2", 1 }, { stats.late, words "out", #stats.warnings })
    end)

    it("says why records of several partitions are late", function()
      assert(input:alter { partitions = 2 })
      assert(input:append("a", 300, { timestamp = 1000, partition = 0 }))
      assert(input:append("a", 100, { timestamp = 1001, partition = 1 }))
      assert.equal(1, drain(job({}, { on_record = on_record })).late)
      assert.matches("payload.*grace_ms.*produce %-%-timestamp", fixture.log)
    end)

    it("follows the payload if all of its times are ahead", function()
      for i = 1, 20 do assert(input:append("a", 1000 * i, { timestamp = 1 })) end
      assert.equal(0, drain(job({}, { on_record = on_record })).late)
      assert.equal(19, store:topic("out"):latest())
    end)
  end)

  it("stops if a fold edits its record, even with dead letters", function()
    assert(input:append("a", '{"n":1,"list":[1]}', { timestamp = 100 }))
    for _, edit in ipairs {
      function(r) r.key = "b" end, function(r) r.key = nil end, function(r) r.seen = true end,
      function(r) r.value.n = 2 end, function(r) table.insert(r.value.list, 2) end,
    } do
      local function on_record(r)
        r.cycle = r
        window:add(r.key, r, function() return edit(r) or 1 end)
      end
      fails("script", "fold has changed the record",
        job({ step_ms = 50 }, { on_record = on_record, format = "json", dead_letter = "dead" }))
    end
  end)

  it("keeps whole floats apart from integers", function()
    local got = {}
    local function on_record(r)
      window:add("number", r, function(n) return (n or 2.0) * 65536 end)
      window:add("table", r, function(t)
        t = t or { count = 0, list = { 2.0 } }
        t.count, t.list[1] = t.count + 1, t.list[1] * 65536
        return t
      end)
    end
    local function on_close(key, v) got[key] = v end
    fill "a100 a101 a102"
    assert(drain(job({ on_close = on_close }, { on_record = on_record })))
    fill "a103 a200"
    assert(drain(job({ on_close = on_close }, { on_record = on_record })))
    assert.same({ 2 ^ 65, 2 ^ 65, "4" }, { got.number, got.table.list[1], got.table.count .. "" })
  end)

  it("is named by erase if it has the key", function()
    local users = assert(store:kv "users")
    fill "a100"
    assert(users:put("a", 1) and users:put("0a", 1) and drain(job()))
    assert.same({ "t", "w" }, assert(store:topic("users"):erase "a").other_topics)
    assert.same({}, assert(store:topic("users"):erase "0a").other_topics)
  end)

  it("has a binary key erased only with its format, and never its settings", function()
    assert(input:append("\0\0\0\42", 1, { timestamp = 100 }) and drain(job()))
    local topic = store:topic "w"
    assert.equal("not_found", select(3, topic:erase(42)))
    assert.equal(1, topic:erase(42, { key_format = "int32" }).records)
    assert.same({ "t" }, topic:erase("t").absent)
    assert.equal(1, store:kv("w"):count())
  end)

  it("warns once about output that retention would delete at once", function()
    assert(store:set_defaults { retention_ms = "7d" })
    local function on_close(key, value, start)
      assert(out:append(key, value, { timestamp = start, headers = start > 200 and {} or nil }))
    end
    for _, text in ipairs { "a100 a200 a300", "a400" } do
      fill(text)
      local warnings = drain(job({ on_close = on_close }, { commit_every = 1 })).warnings
      assert.equal(1, #warnings)
      assert.matches("topic 'out'.*retention.ms", warnings[1])
    end
    assert(store:topic("out"):alter { retention_ms = -1 })
    fill "a500"
    assert.same({}, drain(job { on_close = on_close }).warnings)
  end)

  it("begins to merge when its input gains a partition", function()
    fill "a100"
    local running = assert(store:job(job()))
    assert(running:wait() and input:alter { partitions = 2 })
    fill("a200 a300", 0)
    fill("a110 a210", 1)
    assert(running:wait() and running:close())
    assert.equal("a100=2 a200=2", words "out")
  end)

  it("keeps its grace when a producer's clock is ahead", function()
    local now = support.now
    fill(("a%.0f a%.0f"):format(now + 50, now - 10))
    assert.equal(0, drain(job { grace_ms = 50 }).late)
  end)

  it("closes by the clock when it is idle, also in a later run", function()
    fill "a100"
    assert(drain(job { idle_ms = "1h" }) and words "out" == "")
    support.now = support.now + 3600000
    fill "a150"
    assert(drain(job { idle_ms = "1h" }) and words "out" == "")
    support.now = support.now + 3600000
    assert(drain(job { idle_ms = "1h" }))
    assert.equal("a100=2", words "out")
    fill "a199 a200"
    assert.equal(1, drain(job { idle_ms = "1h" }).late)
  end)

  it("counts its idle time from when it got idle_ms", function()
    assert(drain(job()))
    support.now = support.now + 3600000
    fill "a100"
    assert(drain(job()) and drain(job { idle_ms = "1h" }))
    assert.equal("", words "out")
    support.now = support.now + 3600000
    assert(drain(job { idle_ms = "1h" }))
    assert.equal("a100=1", words "out")
  end)

  it("takes back a failed record's time, and stops if on_close fails", function()
    fill "a100"
    assert(input:append("a", "bad", { timestamp = 900 }))
    fill "a150 a200"
    fails("script", "in on_close of key 'a' in the window from 100 to 200 of topic 'w'",
      job({ on_close = error }, { dead_letter = "dead" }))
    assert(drain(job({}, { dead_letter = "dead" })))
    assert.same({ "a100=2", "a=bad" }, { words "out", words "dead" })
  end)

  it("closes more windows than a transaction holds, across failures", function()
    for i = 1, 400 do assert(input:append(i, 1, { timestamp = 100 })) end
    fill "a200"
    local calls, large = 0, ("x"):rep(50000)
    local function on_close(key)
      calls = calls + 1
      assert(calls ~= 300 and out:append(key, large))
    end
    fails("script", "in on_close", job { on_close = on_close })
    assert(store:topic("out"):latest() > 0 and drain(job { on_close = on_close }))
    assert.same({ 400, 400 }, { store:topic("out"):latest(), store:table("out"):count() })
  end)

  it("warns if its first results lack the records before it began", function()
    assert(drain(job()))
    fill "a100 a110"
    assert.same({}, drain(job()).warnings)
    assert.matches("first results", drain(job(), { from = 1 }).warnings[1])
    assert(store:delete_topic "w")
    assert(drain(job({}, { group = "h", init = type, on_record = type })))
    assert.matches("first results", drain(job({}, { group = "h" })).warnings[1])
  end)

  it("rejects a time in seconds from the script, but not from a stored record", function()
    local seconds = math.floor(support.now / 1000)
    local function add(r) window:add(r.key, { timestamp = seconds, value = 1 }, sum) end
    assert(input:append("a", 1, { timestamp = times.exact(seconds) }))
    assert(drain(job({}, { on_record = add })))
    fill "a100"
    assert.matches("timestamp: %d+ is in seconds", (select(2, drain(job({}, { on_record = add })))))
  end)

  it("stays idle beside late records, each of which is one dead letter", function()
    local function twice(r) return window:add("x", r, sum), window:add("y", r, sum) end
    fill "a200"
    assert(drain(job { idle_ms = "1h" }))
    support.now = support.now + 3600000
    fill "a100"
    assert.equal(1, drain(job({ idle_ms = "1h" }, { on_record = twice })).late)
    assert.same({ "a200=1", "a=1" }, { words "out", words "w.late" })
  end)

  it("keeps a late value that has no input record", function()
    local function on_done() window:add("b", { timestamp = 100, value = { 1 } }, sum) end
    fill "a200"
    assert(drain(job({}, { on_done = on_done })))
    assert.equal("b=[1]", words "w.late")
  end)

  it("lets the clock close a shorter window before the one that it feeds", function()
    fill "a100 a200 a300"
    assert(drain(job({}, { init = function(_, own)
      out = assert(own:topic("out", {}))
      local long = assert(own:window("long", {
        size_ms = 1000, grace_ms = 0, idle_ms = 0,
        on_close = function(key, n) assert(out:append(key, n)) end,
      }))
      window = assert(own:window("w", {
        size_ms = 100, grace_ms = 0, idle_ms = 0,
        on_close = function(key, n, at) long:add(key, { timestamp = at, value = n }, sum) end,
      }))
    end })))
    assert.equal("a=3", words "out")
  end)

  it("rejects what would lose results", function()
    fill "a100"
    assert.matches("exactly_once", support.raised(store.window, store, "w", {}))
    fails("script", "size_ms: a duration", job { size_ms = 0 })
    local function without_grace(_, own) own:window("w", { size_ms = 100, on_close = sum }) end
    fails("script", "grace_ms: required; set it", job({}, { init = without_grace }))
    fails("script", "must not exceed", job { step_ms = 101 })
    fails("script", "cannot be written", job { format = "registry" })
    local function forgetful(r) window:add(r.key, r, function() end) end
    fails("script", "returned nothing", job({}, { on_record = forgetful }))
    local function failing(r) window:add(r.key, r, function() return nil, "no" end) end
    fails("script", "fold failed: no", job({}, { on_record = failing }))
    assert(drain(job()))
    fails("script", "another group's windows", job({}, { group = "h" }))
  end)
end)
