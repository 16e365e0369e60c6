-- Snapshots of state tables of a cluster's topics, against a real broker; spec/kafka/cluster starts one and runs this.
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"
local core = require "sediment.core"
local real = require "kafka.real"
local kafka_core = require "sediment.kafka.core"

local PATH, fresh = real.PATH, real.fresh
local RETENTION_MS = 60000

describe("a snapshot of a cluster's table", function()
  local dir, store, topic, name, now, told, decoded

  local function open(options)
    local given = { state_dir = dir, clock = function() return now end }
    for key, value in pairs(options or {}) do given[key] = value end
    store = assert(sediment.open(PATH, given))
  end

  before_each(function()
    now, dir, name = os.time() * 1000, support.path(), fresh()
    open()
    topic = assert(store:topic(name, { cleanup_policy = "compact", delete_retention_ms = RETENTION_MS, partitions = 2 }))
    for p = 0, 1 do assert(topic:append_batch({ { key = "a" .. p, value = "1" }, { key = "b" .. p, value = "2" } }, { partition = p })) end
  end)
  after_each(function()
    store:close()
    support.cleanup()
  end)

  -- What on_change hears, and how many records are decoded.
  local function open_table(options)
    told, decoded = {}, 0
    local given = { snapshot = true, decode = function(value) decoded = decoded + 1 return value end }
    for key, value in pairs(options or {}) do given[key] = value end
    return store:table(name, given)
  end

  local function hear(key, value, old) told[#told + 1] = ("%s %s %s"):format(key, tostring(value), tostring(old)) end

  -- One is saved, and the next process begins; `change` is done in between.
  local function saved(change, options)
    assert(assert(open_table(options)):close())
    if change then change() end
    store:close()
    open()
  end

  -- What the table has, and what it began with.
  local function look(options)
    local state = assert(open_table(options))
    local keys = {}
    for key, value in state:pairs() do keys[#keys + 1] = key .. "=" .. value end
    table.sort(keys)
    local stats = state:stats()
    state:close()
    return table.concat(keys, " "), stats
  end

  it("is not written of a topic that the table knows to be another by now", function()
    for partitions = 2, 1, -1 do
      local state = assert(open_table())
      assert(state:put("old", "1"))
      assert(store:delete_topic(name))
      if partitions == 2 then real.fails("unknown_topic", state:update()) end
      topic = assert(store:topic(name, { cleanup_policy = "compact", partitions = partitions }))
      for i = 1, 9 do assert(topic:append("new", partitions .. i, { partition = 0 })) end
      assert.equal("resync", select(3, state:close()))
      assert.equal("new=" .. partitions .. "9", (look()))
    end
  end)

  local function is_built(code, keys, options)
    local has, stats = look(options)
    assert.equal(keys, has)
    assert.same({ "log", code }, { stats.origin, stats.note_code }, stats.note)
  end

  local ALL = "a0=1 a1=1 b0=2 b1=2"

  -- What another process finds that gives no state_dir, with such an environment.
  local function elsewhere(environment)
    local script = disk.script(dir .. "-script.lua", ([[
      local store = assert(require "sediment".open "%s")
      local state = assert(store:table("%s", { snapshot = true }))
      print(state:stats().origin, state:count(), state:stats().note)
      print((select(2, state:close())))
      store:close()
    ]]):format(PATH, name))
    local pipe = io.popen(("env -u XDG_CACHE_HOME -u HOME %s %s"):format(environment, script))
    local said = pipe:read "*a"
    pipe:close()
    return said
  end

  it("lies in the user's cache, where no folder is given", function()
    for _, environment in ipairs { "XDG_CACHE_HOME='%s-cache' HOME=/nowhere", "HOME='%s'" } do
      environment = environment:format(dir)
      assert.equal("log\t4\tnil\nnil\n", elsewhere(environment))
      assert.equal("snapshot\t4\tnil\nnil\n", elsewhere(environment))
    end
    assert.is_true(disk.exists(dir .. "-cache/sediment/sediment.topics"))
    assert.is_true(disk.exists(dir .. "/.cache/sediment/sediment.topics"))
    assert.equal("", (scripts.shell(("find '%s-cache/sediment' -perm /077"):format(dir))))
  end)

  it("takes its permissions from the mode of a new state_dir", function()
    store:close()
    dir = support.path()
    open { mode = "0770" }
    saved()
    assert.equal("660\n770\n", (scripts.shell(("find '%s' -printf '%%m\\n' | sort -u"):format(dir))))
    assert.matches("mode", support.raised(open, { mode = "rwx" }))
  end)

  it("is none where nobody knows a folder; the table says so, and is there", function()
    local why = "snapshot: no directory for snapshots; pass state_dir to sediment.open, or set XDG_CACHE_HOME"
    assert.equal(("log\t4\t%s\n%s\n"):format(why, why), elsewhere "HOME=")
    assert.matches("^log\t4\tcreate the directory /proc/x/.cache: ", elsewhere "HOME=/proc/x")
  end)

  it("needs one that can be used, and says so at once", function()
    disk.write(dir .. "-file", "")
    local bad = { [dir .. "-file"] = "state_dir: ", [dir .. "-none/a/b"] = "state_dir: cannot create " .. dir .. "-none/a/b" }
    for given, expected in pairs(bad) do
      local nothing, message = sediment.open(PATH, { state_dir = given })
      assert.is_nil(nothing)
      assert.matches(expected, message, 1, true)
    end
    os.remove(dir .. "-file")
    for given, expected in pairs { [""] = "got ''", ["a\0b"] = "got 'a\\0...'", [PATH] = "got '" .. PATH, ["a:1"] = "'kafka://a:1'" } do
      local message = support.raised(function() sediment.open(PATH, { state_dir = given }) end)
      assert.matches("^%S*snapshots_spec%.lua:%d+: bad argument #2 to 'open' %(state_dir: ", message)
      assert.matches(expected, message, 1, true)
    end
    store:close()
    open { state_dir = dir .. "-none", readonly = true }
    assert.is_false(disk.exists(dir .. "-none"))
  end)

  it("is what the next table begins with, which reads the tail alone", function()
    saved(function()
      topic = assert(store:topic(name))
      topic:append("c0", "3", { partition = 0 })
      topic:append("a1", nil, { partition = 1 })
    end)
    local has, stats = look()
    assert.equal("a0=1 b0=2 b1=2 c0=3", has)
    assert.same({ "snapshot", nil }, { stats.origin, stats.note })
    assert.equal(1, decoded)
  end)

  it("tells on_change all of it, and then what came", function()
    saved(function() assert(store:topic(name):append("a0", nil, { partition = 0 })) end)
    assert.equal("b0=2 a1=1 b1=2", (look { on_change = hear }:gsub("^(a1=1) (b0=2)", "%2 %1")))
    assert.equal("a0 nil 1", told[#told])
    assert.equal(5, #told)
  end)

  it("is written by updates now and then", function()
    local state = assert(open_table { snapshot_every = 1 })
    for i = 1, 10 do assert(topic:append("k", tostring(i), { partition = 0 })) end
    assert(state:update())
    store:close()
    open()
    local _, stats = look()
    assert.equal("snapshot", stats.origin)
  end)

  it("is not used when a deletion may have been missed, and tells what went", function()
    saved(function() assert(store:topic(name):append("a0", nil, { partition = 0 })) end)
    now = now + RETENTION_MS * 0.95
    is_built("resync", "a1=1 b0=2 b1=2", { on_change = hear })
    assert.equal("a0 nil 1", told[#told])
  end)

  it("is used for as long as none can have been", function()
    saved()
    now = now + RETENTION_MS * 0.8
    local has, stats = look()
    assert.same({ ALL, "snapshot" }, { has, stats.origin })
  end)

  it("is used at any time of a topic that is not compacted", function()
    name = fresh()
    topic = assert(store:topic(name, { delete_retention_ms = RETENTION_MS }))
    topic:append("a", "1")
    saved()
    now = now + 100 * RETENTION_MS
    local _, stats = look()
    assert.equal("snapshot", stats.origin)
  end)

  it("is not used when the clock was put back", function()
    saved()
    now = now - 3600000
    is_built("resync", ALL)
  end)

  it("is not used when the topic was deleted and made anew, however long that is", function()
    saved(function()
      assert(store:delete_topic(name))
      topic = assert(store:topic(name, { cleanup_policy = "compact", delete_retention_ms = RETENTION_MS, partitions = 2 }))
      for p = 0, 1 do
        for i = 1, 5 do assert(topic:append("n" .. i .. p, "9", { partition = p })) end
      end
    end)
    is_built("resync", "n10=9 n11=9 n20=9 n21=9 n30=9 n31=9 n40=9 n41=9 n50=9 n51=9", { on_change = hear })
    assert.equal(14, #told)
  end)

  for _, ending in ipairs { "the same record", "a commit marker" } do
    it("is not used after a reload that ends with " .. ending, function()
      local function load(value)
        assert(store:delete_topic(name))
        assert(store:topic(name, { cleanup_policy = "compact" }))
        local writer, rows = assert(sediment.open(PATH, { transactional_id = fresh() })), {}
        for i = 1, 20 do rows[i] = { key = "k" .. i, value = i < 18 and value or "same", timestamp = now } end
        if ending == "a commit marker" then
          local written = assert(writer:topic(name))
          assert(writer:transaction(function(tx)
            for _, row in ipairs(rows) do tx:append(written, row.key, row.value) end
          end))
        else
          assert(writer:topic(name):append_batch(rows))
        end
        writer:close()
      end
      load "old"
      saved()
      assert.equal("snapshot", select(2, look()).origin)
      load "new"
      local has, stats = look()
      assert.same({ "log", "resync" }, { stats.origin, stats.note_code })
      assert.is_nil(has:find "old")
    end)
  end

  it("of release 0.4.0 is used unless one of its digests differs", function()
    local log, digest = require("sediment.kafka.table").log, require("sediment.topic.position").digest
    finally(function() log.seal = nil end)
    name = fresh()
    topic = assert(store:topic(name, {}))
    assert(topic:append_batch { { key = "a", value = "1" }, { key = "b", value = "2" } })
    local records = support.collect(topic:records())
    local first, last = digest(records[1]), digest(records[2])
    local origins = { [last .. " 0:0:" .. first] = "snapshot", ["-"] = "snapshot", [first] = "log", ["- 0:0:" .. last] = "log" }
    for words, origin in pairs(origins) do
      function log.seal(state) return ("table of a cluster, 1\n%.0f %s\n%s"):format(now, words, state.schema) end
      assert(assert(open_table()):snapshot())
      log.seal = nil
      assert.equal(origin, select(2, look()).origin, words)
    end
  end)

  it("is not used when the topic is shorter than it", function()
    saved(function()
      assert(store:delete_topic(name))
      assert(store:topic(name, { cleanup_policy = "compact", delete_retention_ms = RETENTION_MS, partitions = 2 }))
    end)
    is_built("corrupt", "")
  end)

  it("is not used when the log start has moved", function()
    name = fresh()
    topic = assert(store:topic(name, {}))
    assert(topic:append_batch { { key = "a", value = "1" }, { key = "b", value = "2" } })
    saved(function() assert(store:topic(name):delete_records(1)) end)
    is_built("resync", "b=2")
  end)

  it("is not used when it is damaged, of another schema, or of another cluster", function()
    saved()
    is_built("unsupported", ALL, { schema = "2" })
    local id = kafka_core.cluster_id
    kafka_core.cluster_id = function() return "another" end
    local has, stats = look()
    kafka_core.cluster_id = id
    assert.same({ ALL, "log", nil }, { has, stats.origin, stats.note })
    saved()
    for file in io.popen("ls '" .. dir .. "'/sediment.table-*"):lines() do
      local bytes = disk.read(file)
      disk.write(file, bytes:sub(1, -30) .. "?" .. bytes:sub(-28))
    end
    is_built("corrupt", ALL)
  end)

  it("is used and not written by a store that is read-only", function()
    saved()
    store:close()
    open { readonly = true }
    local state = assert(open_table())
    assert.equal("snapshot", state:stats().origin)
    assert.same({ nil, "readonly" }, { state:snapshot(), (select(3, state:snapshot())) })
    state:close()
  end)

  it("that cannot be written is no harm", function()
    store:close()
    open { state_dir = dir .. "-file" }
    disk.run(("rm -r '%s-file'"):format(dir))
    disk.write(dir .. "-file", "")
    local state = assert(open_table())
    local closed, message = state:close()
    assert.is_true(closed)
    assert.matches("state_dir: ", message)
    os.remove(dir .. "-file")
  end)

  -- Whoever stays open and does not read for longer than that would miss deletions, too.
  it("or not: a table that may have missed deletions reads all anew", function()
    local reader, starts, state = kafka_core.reader, {}, nil
    function kafka_core.reader(...)
      starts[#starts + 1] = select(3, ...)
      return reader(...)
    end
    for retention_ms, from in pairs { [0] = 0, [86400000] = 1 } do
      name = fresh()
      local compacted = assert(store:topic(name, { cleanup_policy = "compact", delete_retention_ms = retention_ms }))
      assert(compacted:append("a", "1") and compacted:append("b", "1"))
      state = assert(open_table { snapshot = false })
      local before = core.monotonic_ms()
      repeat until core.monotonic_ms() > before + 1
      assert(compacted:append("c", "1"))
      starts = {}
      assert(state:update())
      assert.equal(from, starts[1])
    end
    kafka_core.reader = reader
    assert.equal("1", state:get "a")
  end)
end)
