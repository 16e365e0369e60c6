-- Declared formats in what only a local store has. contract/formats.lua has the rest.
local disk = require "disk"
local fixture = require "view.fixture"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local BYTES = { format = "string", key_format = "string" }
local ROWS = { cleanup_policy = "compact", format = "json", key_format = "int32" }

describe("a declared format", function()
  local store

  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  local function command(name, ...)
    return scripts.sediment(fixture.directory, name, "--store", fixture.path, ...)
  end
  local function output(...) return support.succeeded(command(...)) end

  it("has no default, and does not apply to the store's own topics", function()
    assert.matches("no default", support.raised(store.set_defaults, store, { format = "json" }))
    assert(assert(store:topic("__sediment_x", { format = "json" })):append("k", "text"))
  end)

  it("names the keys of erase, and lets events watch its handle", function()
    local topic = assert(store:topic("t", ROWS))
    assert(topic:append(5, { n = 1 }))
    assert.equal(1, assert(topic:erase(5)).records)
    local events = assert(store:events())
    assert(events:watch(topic))
    events:close()
  end)

  it("is an option of a standalone partition's reads", function()
    local topic = assert(store:topic("t", ROWS))
    assert(topic:append(5, { n = 1 }) and topic:append(6, "x", { format = "string" }))
    assert(topic:flush())
    local partition = assert(sediment.open_partition(fixture.path .. "/t-0"))
    assert.same({ n = 1 }, (select(3, partition:records { format = "json" }())))
    assert.matches("^offset 1", (select(2, partition:record(1, nil, { format = "json" }))))
    partition:close()
  end)

  it("keeps a snapshot of the bytes from a table that decodes", function()
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    assert(topic:append("a", '{"n":1}'))
    local before = assert(store:table("t", { snapshot = true }))
    assert(before:snapshot() and before:close() and topic:alter { format = "json" })
    assert.same({ n = 1 }, (assert(store:table("t", { snapshot = true })):get "a"))
  end)

  describe("in a queue", function()
    local topic, queue

    before_each(function()
      topic = assert(store:topic("t", ROWS))
      queue = assert(store:queue("t", { group = "g", attempts = 2, backoff_ms = 0 }))
    end)

    it("applies to tasks, listings and selectors, and dead letters keep the bytes", function()
      assert(topic:append(1, { n = 1 }) and topic:append(2, { n = 2 }))
      local task = assert(queue:take())
      assert.same({ "1", { n = 1 } }, { task.records[1].key, task.records[1].value })
      assert(queue:reject(task, "no"))
      assert.equal('{"n":1}', store:topic("t.g.dead"):record(0).value)
      assert.same({ n = 1 }, assert(queue:tasks { key = 1 })[1].value)
      assert.matches("^key.*\n1 .*dead", output("queue", "t", "--tasks", "--key", "1"))
      assert.equal(1, assert(queue:cancel { key = 2 }).ready)
      assert.equal(1, assert(queue:run { key = 1 }).dead)
      assert.same({ n = 1 }, assert(queue:take()).records[1].value)
      local other = assert(store:queue("t", { group = "h", format = "string", latest = true }))
      local record = assert(other:take()).records[1]
      assert.same({ "1", '{"n":1}' }, { record.key, record.value })
    end)

    it("fails the attempt of only the record that does not fit", function()
      assert(topic:append(1, "old", { format = "string" }) and topic:append(2, { n = 2 }))
      local _, message, code = queue:take { max = 10 }
      assert.same({ "t-0@0", "invalid_record" }, { message:match "%S+", code })
      local listed = assert(queue:tasks { key = 1 })[1]
      assert.same({ "old", 1 }, { listed.value, listed.attempt })
      assert.matches("invalid JSON", listed.error)
      local seen = {}
      local function work(task) seen[#seen + 1] = { task.attempt, task.records[1].value } end
      assert(queue:work(work, { max = 10, timeout_ms = 0 }))
      assert.same({ { 1, { n = 2 } } }, seen)
      assert.equal("old", assert(queue:tasks { state = "dead" })[1].value)
      assert.matches("does not fit the queue's format", fixture.take_log())
    end)
  end)

  describe("of a view's input", function()
    local SCRIPT = [[return { group = "g", views = {
      kinds = { from = "rows", map = function(row, view) return { type(row), #view.key } end },
    } }]]
    local rows, script

    before_each(function()
      rows, script = assert(store:topic("rows", ROWS)), fixture.directory .. "/views.lua"
      assert(rows:append(5, { n = 1 }) and rows:alter { format = "string" })
      disk.write(script, SCRIPT)
    end)

    local function kind() return (assert(store:view "kinds"):get "\0\0\0\5") end

    it("rebuilds the views of a running job, which see keys as they are stored", function()
      local job = assert(store:job(script))
      assert(job:wait())
      assert.same({ "string", 4 }, kind())
      assert(rows:alter { format = "json" } and job:wait())
      assert.same({ "table", 4 }, kind())
      assert.matches("the format of an input has changed", fixture.take_log())
      assert(rows:alter { key_format = "string" } and job:wait() and job:close())
      assert.equal("", fixture.take_log())
    end)

    it("counts as an edit in a dry run, and rebuilds in the next run", function()
      output("run", script)
      assert(rows:alter { format = "json" })
      assert.matches('%["string",4%] %-> %["table",4%]\n$', output("run", script, "--dry-run"))
      output("run", script)
      assert.same({ "table", 4 }, kind())
      assert.not_matches("rebuil", (select(2, command("run", script))))
    end)

    it("does not count if the script names a format", function()
      disk.write(script, (SCRIPT:gsub("group", 'format = "string", group')))
      output("run", script)
      assert(rows:alter { format = "json" })
      assert.not_matches("rebuil", (select(2, command("run", script))))
      assert.same({ "string", 4 }, kind())
    end)
  end)

  it("keeps a job's checkpoint when it moves from the script to the topic", function()
    local topic = assert(store:topic("t", {}))
    assert(topic:append("k", '{"n":1}'))
    local function run(field)
      disk.write(fixture.directory .. "/job.lua", ([[return { topics = { "t" }, %s
        on_record = function(r, state) state.n = r.value.n; print(state.n) end }]]):format(field))
      return output("run", "job.lua")
    end
    assert.equal("1\n", run 'format = "json", checkpoint = true,')
    assert(topic:alter { format = "json" })
    assert.equal("", run "checkpoint = true,")
  end)

  describe("in commands", function()
    before_each(function()
      local config = { cleanup_policy = "compact", format = "int64", key_format = "tuple" }
      assert(store:topic("t", config))
      output("put", "t", "[7,1]", "1200")
      output("put", "t", "[8,1]", "5")
    end)

    it("is the default of --key-format and --value-format", function()
      assert.equal("1200\n", output("get", "t", "[7,1]"))
      assert.equal("[7,1]\t1200\n", output("dump", "t", "--prefix", "[7]"))
      assert.matches("%[8,1%]\t5\n$", output("cat", "t", "--key", "[8,1]"))
      assert.equal("0000000000000005\n", output("get", "t", "[8,1]", "--value-format", "hex"))
      output("delete", "t", "[7,1]")
      assert.equal("[8,1]\t5\n", output("dump", "t"))
      output("erase", "t", "[8,1]")
      assert.equal("", output("dump", "t"))
      assert.matches("key.format +tuple", output("topics", "t"))
    end)

    it("rejects what does not fit, and says how to read an old record", function()
      assert.matches("the format int64 needs", (select(2, command("put", "t", "[1]", "x"))))
      assert(store:topic("j", { cleanup_policy = "compact", format = "json" }))
      assert.matches("invalid JSON", (select(2, command("put", "j", "k", "oops"))))
      output("put", "j", "k", "oops", "--value-format", "string")
      assert.equal("oops\n", output("get", "j", "k"))
      output("put", "t", "[1]", "x", "--value-format", "string")
      assert.matches("pass %-%-value%-format string", (select(2, command("dump", "t"))))
    end)

    it("selects keys for --json, which prints the stored bytes", function()
      local stored = output("dump", "t", "--json", "--key-format=string", "--value-format=string")
      assert.equal(stored, output("dump", "t", "--json"))
      assert.equal(stored:match "^.-\n", output("dump", "t", "--json", "--prefix", "[7]"))
      assert.equal(output("cat", "t", "--json"):match "^.-\n",
        output("cat", "t", "--json", "--key", "[7,1]"))
    end)

    it("stays with copies, mirrors and backups, which move unchecked bytes", function()
      local topic = assert(store:topic "t")
      assert(topic:append("old", "x", BYTES))
      output("backup", "backup")
      support.succeeded(scripts.sediment(fixture.directory, "copy", fixture.path, "t", "copy"))
      local mirror = assert(sediment.mirror {
        source = store, topic = "t", target = support.open(fixture.directory .. "/mirror"),
      })
      assert(assert(mirror:wait()) and mirror:close())
      for _, name in ipairs { "backup", "copy", "mirror" } do
        local other = assert(support.open(fixture.directory .. "/" .. name):topic "t")
        assert.same({ "[7,1]", 1200 }, { other:record(0).key, other:record(0).value })
        assert.equal("x", other:record(2, 0, BYTES).value)
      end
    end)
  end)
end)
