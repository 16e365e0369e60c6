-- How mirrors share __sediment_mirrors on a real broker. spec/kafka/mirroring runs this.
local core = require "sediment.core"
local patient = require "kafka.patient"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"
local support = require "support"

local LEDGER, PATIENCE_MS, HISTORY_BYTES = "__sediment_mirrors", 120000, 2000000

describe("mirrors that share a cluster", function()
  local link, source, topic, name, cluster, mirrors, logged
  local stderr, monotonic_ms = io.stderr, core.monotonic_ms

  before_each(function()
    support.now = sediment.now()
    link, source, name = relay.start(), support.open(support.path()), real.fresh()
    topic = assert(source:topic(name, { cleanup_policy = "compact" }))
    cluster, mirrors, logged = real.open(), {}, {}
    rawset(io, "stderr", { write = function(_, text) logged[#logged + 1] = text end })
  end)

  after_each(function()
    rawset(io, "stderr", stderr)
    core.monotonic_ms = monotonic_ms
    for _, mirror in ipairs(mirrors) do mirror:close() end
    real.close_all()
    relay.close_all()
    support.cleanup()
  end)

  local function start(options, id)
    mirrors[#mirrors + 1] = assert(sediment.mirror {
      source = source, topic = name, target = link.path, source_id = id or "a",
      target_options = options,
    })
    return mirrors[#mirrors]
  end

  -- Returns the bytes that one run of a mirror has downloaded.
  local function send(key, id)
    assert(topic:append(key, "v"))
    local before, mirror = link:counts().down, start(nil, id)
    assert(mirror:wait(PATIENCE_MS))
    mirror:close()
    return link:counts().down - before, mirror:stats().errors
  end

  local function keys()
    local list = {}
    for _, key in assert(cluster:topic(name)):records {} do list[#list + 1] = key end
    return table.concat(list, " ")
  end

  -- Mirrors write small batches, so no single fetch is slow.
  local function add_history()
    local writer = real.open { options = { ["batch.size"] = 10000 } }
    local records = {}
    for i = 1, HISTORY_BYTES / 500 do
      records[i] = { key = name .. "-other/" .. i, value = ("x"):rep(450) }
    end
    assert(assert(writer:topic(LEDGER)):append_batch(records))
  end

  it("read the history only once when they are new", function()
    send "1"
    add_history()
    local before, reader = link:counts().down, patient(sediment.open, link.path)
    support.words(assert(reader:topic(LEDGER)):records {})
    reader:close()
    local size = link:counts().down - before
    -- The new id must have nothing to send a second time.
    assert(topic:alter { cleanup_policy = "compact,delete" } and topic:delete_records(1))
    local bytes, errors = send("2", "new")
    assert.is_true(bytes < 1.5 * size or errors > 0, bytes .. " of " .. size)
  end)

  -- librdkafka can wait for ever in the call that adds offsets to a transaction.
  it("add no offsets to their transactions", function()
    send "1"
    send "2"
    assert.equal("1 2", keys())
    assert.is_true(link:counts().requests[relay.END_TXN] > 0)
    assert.equal(0, link:counts().requests[relay.ADD_OFFSETS_TO_TXN])
  end)

  it("restart although the history takes longer than timeout_ms to read", function()
    send "1"
    add_history()
    assert(topic:append("2", "v"))
    link:throttle(HISTORY_BYTES / 2)
    local mirror = start { timeout_ms = 1500, options = { ["max.partition.fetch.bytes"] = 100000 } }
    assert(mirror:wait(PATIENCE_MS))
    assert.equal("1 2", keys())
  end)

  it("resume at their last commit after a transaction was left open", function()
    send "1"
    local mirror = start { timeout_ms = 2000 }
    assert(mirror:wait(PATIENCE_MS))
    link:cut_at(relay.END_TXN)
    assert(topic:append("2", "v"))
    local before = mirror:stats().errors
    assert(real.await(60, function() return mirror:run(1) and mirror:stats().errors > before end))
    mirror:close()
    link:restore()
    send "3"
    assert.equal("1 2 3", keys())
  end)

  it("commit once an hour while idle, so that their transactional id does not expire", function()
    local mirror = start()
    assert(mirror:wait(PATIENCE_MS))
    local before = link:counts().requests[relay.END_TXN]
    core.monotonic_ms = function() return monotonic_ms() + 3600 * 1000 end
    assert(mirror:wait(PATIENCE_MS))
    assert.is_true(link:counts().requests[relay.END_TXN] > before)
  end)

  it("shorten the history that 0.3.0 has configured", function()
    local ledger = assert(cluster:topic(LEDGER,
      { cleanup_policy = "compact", segment_bytes = 4 * 1024 * 1024 }))
    assert(ledger:alter({}, { "delete.retention.ms" }))
    send "1"
    local config = assert(ledger:config())
    assert.same({ 10000, 1024 * 1024 }, { config["delete.retention.ms"], config["segment.bytes"] })
  end)

  it("read through markers for longer than timeout_ms", function()
    local marked = assert(cluster:topic(name, {}))
    local port = real.SERVERS:match "%d+$"
    assert(real.run(("python3 spec/kafka/markers.py %s %s 3000"):format(port, name)))
    assert.equal(3000, marked:append("last", "v"))
    local store = patient(sediment.open, link.path,
      { timeout_ms = 1500, options = { ["max.partition.fetch.bytes"] = 10000 } })
    finally(function() store:close() end)
    local slow = patient(store.topic, store, name)
    link:throttle(relay.MBIT)
    assert(real.await(60, function()
      local ok, offset = pcall(function() return (slow:records {}()) end)
      return ok and offset == 3000
    end))
  end)

  it("are not fenced by their own earlier run while a transaction hides the claim", function()
    send "1"
    local other_link = relay.start()
    local other = patient(sediment.open, other_link.path,
      { transactional_id = name, timeout_ms = 1000 })
    finally(function() other:close() end)
    local ledger = patient(other.topic, other, LEDGER)
    local function commit()
      return other:transaction(function(tx) tx:append(ledger, name .. "-other/", "v") end)
    end
    patient(commit)
    other_link:cut_at(relay.END_TXN)
    assert(real.await(60, function() return select(4, commit()) == "unknown" end))
    assert(topic:append("2", "v"))
    local mirror = start { timeout_ms = 1000 }
    local function run_until(is_done)
      assert(real.await(60, function() return assert(mirror:run(20)) and is_done() end))
    end
    local function claims(count)
      local before = link:counts().requests[relay.END_TXN]
      run_until(function() return link:counts().requests[relay.END_TXN] >= before + count end)
    end
    claims(1)
    local errors = mirror:stats().errors
    link:cut()
    run_until(function() return mirror:stats().errors > errors end)
    link:restore()
    claims(1)
    other_link:restore()
    patient(commit)
    assert(mirror:wait(PATIENCE_MS))
    assert.equal("1 2", keys())
  end)
end)
