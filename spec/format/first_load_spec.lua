-- Handles that are older than their topic's first load or its recreation, and jobs, mirrors and
-- commands whose topics get formats later.
local disk = require "disk"
local fixture = require "view.fixture"
local scripts = require "scripts"
local support = require "support"

local REOPEN = "has got other formats.*open it again"

local store

local function command(name, ...)
  return scripts.sediment(fixture.directory, name, "--store", fixture.path, ...)
end
local function output(...) return support.succeeded(command(...)) end
local function write(name, text) disk.write(fixture.directory .. "/" .. name, text) end

local function load(key)
  write("t.csv", "id,n,banned\nu1,1,true\nu2,2,false\nu3,3,true\n")
  output("load", "t", "t.csv", "--key", key or "id")
end

local function create(format, value)
  store:delete_topic "t"
  local topic = assert(store:topic("t", { cleanup_policy = "compact", format = format }))
  assert(topic:append("k", value))
end

local function failure(f, ...) return tostring(select(2, pcall(f, ...))) end

describe("formats that come later", function()
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  it("reach the readers that have started before the writer", function()
    local cache, memory = assert(store:kv "t"), assert(store:table "t")
    local consumer = assert(store:consumer { topics = { "t" } })
    local queue = assert(store:queue("t", { group = "workers" }))
    assert.is_nil(cache:get "k")
    output("topics", "t", "--set", "format=json")
    output("put", "t", "k", '{"price":9.5}')
    assert(memory:update())
    assert.same({ 9.5, 9.5 }, { cache:get "k".price, memory:get "k".price })
    assert.equal(9.5, assert(consumer:poll())[1].value.price)
    assert.equal(9.5, assert(queue:take()).records[1].value.price)
  end)

  it("reach a watcher", function()
    local watcher = assert(store:kv "t"):watch()
    output("topics", "t", "--set", "format=json")
    output("put", "t", "k", '{"price":9.5}')
    assert.equal(9.5, select(2, watcher:poll(0)).price)
  end)

  it("reach the keys of a table that a job only reads", function()
    local visits, found = assert(store:topic("visits", {})), nil
    local job = assert(store:job {
      group = "g", topics = { "visits" }, tables = { t = {} },
      on_record = function(_, db) found = db.t:get(7) end,
    })
    assert(job:wait())
    output("topics", "t", "--set", "key.format=int64")
    output("put", "t", "7", "seven")
    assert(visits:append("u1", "") and job:wait() and job:close())
    assert.equal("seven", found)
  end)

  describe("with the first load", function()
    before_each(function() assert(assert(store:kv "t"):close()) end)

    it("reach every kind of table", function()
      local seen = {}
      local function note(key, row) seen[key] = row.n end
      local got, ranged, in_tx, written = store:kv "t", store:kv "t", store:kv "t", store:kv "t"
      local shared = assert(store:table("t", { shared = true }))
      local memory = assert(store:table("t", {
        on_change = note, index = { n = function(row) return row.n end },
      }))
      local text = assert(store:kv("t", { format = "string" }))
      assert.is_nil(got:get "u1")
      load()
      assert.is_true(got:get "u1".banned)
      assert.is_true(select(2, ranged:range()()).banned)
      assert.is_true(shared:get "u1".banned)
      assert(store:transaction(function(tx) assert.equal(2, tx:get(in_tx, "u2").n) end))
      assert(written:put("u4", { n = 4 }) and memory:update())
      assert.same({ u1 = 1, u2 = 2, u3 = 3, u4 = 4 }, seen)
      assert.equal("u4", (memory:lookup("n", 4)()))
      assert.equal('{"n":4}', text:get "u4")
    end)

    it("make a table fail that would need a key format", function()
      local tbl, memory = assert(store:kv "t"), assert(store:table "t")
      load "id,n"
      assert.matches(REOPEN, failure(tbl.get, tbl, '["u1",1]'))
      assert.matches(REOPEN, (select(2, tbl:put("k", "{}"))))
      assert.matches(REOPEN, (select(2, memory:update())))
      assert.is_true(assert(store:kv "t"):get { "u1", 1 }.banned)
    end)

    for _, format in ipairs { "string", "json" } do
      it("make a miss fail once another handle has filled the shared file: " .. format, function()
        local tables = {
          assert(store:kv("t", { format = format })),
          (assert(store:table("t", { shared = true, format = format }))),
        }
        for _, tbl in ipairs(tables) do assert.is_nil(tbl:get "u1") end
        load "id,n"
        assert.equal(3, assert(store:kv "t"):count())
        for _, tbl in ipairs(tables) do assert.matches(REOPEN, failure(tbl.get, tbl, "u1")) end
      end)
    end

    it("make the reads of a table in memory fail after its update has", function()
      local memory = assert(store:table "t")
      load "id,n"
      assert.is_nil(memory:get "u1")
      assert.is_nil((memory:update()))
      assert.matches(REOPEN, failure(memory.get, memory, "u1"))
    end)

    it("make a topic's handle fail", function()
      local topic = assert(store:topic "t")
      local follow = topic:records { follow = true }
      load "id,n"
      assert.matches(REOPEN, failure(follow))
      assert.matches(REOPEN, failure(topic.records, topic))
      assert.matches(REOPEN, (select(2, topic:record(0))))
      assert.matches(REOPEN, (select(2, topic:erase '["u1",1]')))
      assert.is_true(topic:record(0, 0, { format = "json", key_format = "tuple" }).value.banned)
    end)

    it("reach consumers and queues", function()
      local function consumer() return assert(store:consumer { topics = { "t" } }) end
      local polled, queue = consumer(), assert(store:queue("t", { group = "q" }))
      local loops = { consumer():records(), (consumer():records { reuse = true }) }
      assert.same({}, polled:poll())
      load()
      assert.equal(3, assert(polled:poll())[3].value.n)
      for _, loop in ipairs(loops) do
        local sum = 0
        for record in loop do sum = sum + record.value.n end
        assert.equal(6, sum)
      end
      assert.equal(1, assert(queue:tasks())[1].value.n)
      assert.equal(1, assert(queue:take()).records[1].value.n)
    end)

    for _, state in ipairs { "stateless", "checkpoint", "exactly_once" } do
      it("reach a running job once: " .. state, function()
        assert(assert(store:topic("other", {})):append("k", "text"))
        local seen = {}
        local job = assert(store:job {
          group = "g", topics = { "t", "other" }, checkpoint = state ~= "stateless",
          exactly_once = state == "exactly_once",
          on_record = function(record) seen[#seen + 1] = record.value.n or record.value end,
        })
        assert(job:wait())
        load()
        assert(job:wait() and job:close())
        assert.same({ "text", 1, 2, 3 }, seen)
      end)
    end

    it("reach the tables of a running job", function()
      local visits = assert(store:topic("visits", {}))
      local job = assert(store:job {
        group = "g", topics = { "visits" }, tables = { t = {}, out = { format = "json" } },
        on_record = function(r, db) assert(db.out:put(r.key, db.t:get(r.key) or 0)) end,
      })
      assert(visits:append("u1", "") and job:wait())
      load()
      assert(visits:append("u2", "") and job:wait() and job:close())
      assert.equal(2, assert(store:kv("out", { format = "json" })):get "u2".n)
    end)

    it("reach the empty target of a mirror or a copy, with the saved key", function()
      output("topics", "mirrored", "--create", "--set", "cleanup.policy=compact")
      local mirror = assert(require("sediment").mirror {
        source = store, target = store, topic = "t", target_topic = "mirrored",
      })
      local reader = assert(store:kv "mirrored")
      assert(mirror:wait())
      load()
      assert(mirror:wait() and mirror:close())
      assert.is_true(reader:get "u1".banned)

      local path = fixture.directory .. "/copy"
      local copy = support.open(path)
      assert(copy:kv "t")
      support.succeeded(scripts.sediment(fixture.directory, "copy", fixture.path, "t", path))
      assert.is_true(assert(copy:kv "t"):get "u1".banned)
      support.succeeded(scripts.sediment(fixture.directory, "load", "t", "t.csv", "--store", path))
    end)

    it("survive apply --reset, and name the key of explain", function()
      load "id,n"
      write("topics.lua", 'return { t = { cleanup_policy = "compact" } }')
      output("apply", "topics.lua", "--reset")
      assert.is_true(assert(store:kv "t"):get { "u1", 1 }.banned)
      assert.not_matches("no records", output("explain", "t", "--key", '["u1",1]'))
    end)
  end)

  it("with a recreated topic reach its kv, consumer and queue", function()
    create("int64", 3)
    local tbl, queue = assert(store:kv "t"), assert(store:queue("t", { group = "q" }))
    local watched = assert(store:kv("t", { on_change = function() end }))
    local consumer = assert(store:consumer { topics = { "t" } })
    local function check(value)
      assert.equal(value, tbl:get "k")
      assert.equal(value, (consumer:poll() or consumer:poll())[1].value)
      assert.equal(value, assert(queue:take()).records[1].value)
    end
    check(3)
    create("double", 3.5)
    check(3.5)
    assert.matches(REOPEN, failure(watched.get, watched, "k"))
    create("string", "text")
    check "text"
  end)

  it("stop a mirror whose target would misread the records", function()
    local function mirror()
      return scripts.sediment(fixture.directory, "copy", "--source-id", "a", fixture.path, "t", "m")
    end
    create("int64", 3)
    support.succeeded(mirror())
    create("double", 3.5)
    assert.matches("has the format int64, but the source has double", (select(2, mirror())))
  end)

  for _, state in ipairs { "checkpoint = true", "tables = { n = {} }" } do
    describe("in the input of a job with " .. state, function()
      local topic

      local function run(field, ...)
        write("job.lua", ([[return { topics = { "t" }, %s, %s
          on_record = function(record) print(type(record.value)) end }]]):format(state, field))
        return command("run", "job.lua", ...)
      end

      before_each(function()
        topic = assert(store:topic("t", {}))
        assert(topic:append("1234", "{}"))
        assert.equal("string\n", support.succeeded(run ""))
        assert(topic:append("1234", "{}"))
      end)

      it("stop it until they are undone or accepted", function()
        assert(topic:alter { key_format = "int32" })
        assert.matches("key.format of topic 't' has changed from string", (select(2, run "")))
        assert(topic:alter { key_format = "string", format = "json" })
        assert.matches("format of topic 't' has changed from string to json", (select(2, run "")))
        assert.equal("table\n", support.succeeded(run("", "--keep-state")))
        assert(topic:alter { format = "string" })
        assert.matches("from json to string", (select(2, run "")))
        assert.equal("string\nstring\n", support.succeeded(run("", "--from", "earliest")))
      end)

      it("change nothing if the script then names the format string", function()
        assert(topic:alter { format = "json" })
        assert.equal("string\n", support.succeeded(run 'format = "string",'))
      end)
    end)
  end

  it("in a script's topics apply to the job, although the topics exist", function()
    assert(assert(store:topic("t", {})):append("k", '{"n":1}'))
    assert(store:kv "rows" and store:topic("out", {}))
    write("job.lua", [[local json, out = { format = "json" }, nil
      return { topics = { t = json, rows = json, out = json }, from = { "t" },
        tables = { rows = {} }, init = function(_, store) out = store:topic "out" end,
        on_record = function(record, db)
          assert(db.rows:put("a", { record.value.n }) and db.rows:put("b", "[2]"))
          assert(out:append("c", { 3 }))
        end }]])
    output("run", "job.lua")
    assert.equal("a\t[1]\nb\t[2]\n", output("dump", "rows"))
    assert.equal("[3]", store:topic "out":record(0).value)
  end)

  it("are no dead letter if a job writes a Lua table without them", function()
    assert(assert(store:topic("t", {})):append("k", "v"))
    write("job.lua", [[return { topics = { "t" }, dead_letter = "dead", tables = { rows = {} },
      on_record = function(record, db) assert(db.rows:put(record.key, {})) end }]])
    assert.matches("to store Lua tables", (select(2, command("run", "job.lua"))))
    assert.equal(0, store:topic "dead":latest())
  end)

  it("encode the keys of a view's lookups", function()
    local function fill(name, key_format, key, row)
      local config = { cleanup_policy = "compact", format = "json", key_format = key_format }
      assert(assert(store:topic(name, config)):append(key, row))
    end
    fill("users", "int64", 7, { name = "Ana" })
    fill("stock", "tuple", { 7, "a" }, { n = 5 })
    fill("orders", nil, "o1", { user = 7 })
    write("views.lua", [[return { views = { cards = { from = "orders", with = { "users", "stock" },
      map = function(order, view)
        return { view:get("users", order.user).name, view:get("stock", order.user, "a").n }
      end } } }]])
    output("run", "views.lua")
    assert.same({ "Ana", 5 }, assert(store:view "cards"):get "o1")
    fill("users", "int64", 7, { name = "Bo" })
    output("run", "views.lua")
    assert.same({ "Bo", 5 }, assert(store:view "cards"):get "o1")
  end)
end)
