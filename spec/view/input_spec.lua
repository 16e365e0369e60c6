-- What a job with views rejects, and what it waits for.
local disk = require "disk"
local fixture = require "view.fixture"
local scripts = require "scripts"
local service = require "sediment.scheduler.service"
local support = require "support"

local build, fails, put, rows = fixture.build, fixture.fails, fixture.put, fixture.rows

local function same(row) return row end

local COPY = { v = { from = "rows", map = same } }
local COPY_TEXT = 'v = { from = "rows", map = function(row) return row end }'

local store

local function topics()
  local names = {}
  for _, name in ipairs(store:topics()) do
    if not name:find "^__" then names[#names + 1] = name end
  end
  return table.concat(names, " ")
end

local function rejected(pattern, ...)
  local _, stderr, status = fixture.sediment(...)
  assert.matches(pattern, stderr)
  assert.is_true(status == 1 or status == 2)
end

describe("a job with views", function()
  before_each(function()
    store = fixture.begin()
    put("rows", { a = 1, b = 2 })
  end)
  after_each(fixture.cleanup)

  describe("writes nothing", function()
    local DECLARATIONS = {
      { "NAME = { from", {} },
      { "NAME = { from", { { from = "rows", map = same } } },
      { "NAME = { from", { v = same } },
      { "v: from, and one of", { v = { map = same } } },
      { "v: from, and one of", { v = { from = "rows" } } },
      { "v: from, and one of", { v = { from = "rows", map = same, sum = same } } },
      { "v: .*'colect'", { v = { from = "rows", colect = same } } },
      { "v: from: string expected", { v = { from = { "rows" }, map = same } } },
      { "v: map: function expected", { v = { from = "rows", map = "same" } } },
      { "v: with: table expected", { v = { from = "rows", with = "rows", map = same } } },
      { "v: with: a list of names", { v = { from = "rows", with = { rows = true }, map = same } } },
      { "v: reduce needs collect", { v = { from = "rows", sum = same, reduce = same } } },
      { "a b: .*name", { ["a b"] = COPY.v } },
      { "v: .*name", { v = { from = "a/b", map = same } } },
      { "vvv: .*name", { [("v"):rep(249)] = COPY.v } }, -- Only the memo's name is too long.
      { "reserved", { v = { from = "__consumer_offsets", map = same } } },
      { "'v.memo' is the memo", { v = COPY.v, w = { from = "v.memo", map = same } } },
      { "'v.memo' is the memo", { v = COPY.v, ["v.memo"] = COPY.v } },
      { "cycle", { rows = COPY.v } },
      { "cycle", {
        v = { from = "rows", with = { "w" }, map = same }, w = { from = "v", map = same },
      } },
    }

    it("for a bad declaration", function()
      local before = disk.fingerprint(fixture.path, "*.control")
      for _, case in ipairs(DECLARATIONS) do
        local message = support.raised(store.job, store, fixture.script(case[2]))
        assert.matches("views: .*" .. case[1], message)
      end
      for field, value in pairs { on_record = same, tables = { t = {} }, topics = { "rows" } } do
        local script = fixture.script(COPY)
        script[field] = value
        assert.matches("cannot also have '" .. field, support.raised(store.job, store, script))
      end
      assert.equal(before, disk.fingerprint(fixture.path, "*.control"))
    end)

    it("for a cycle in the script of a command", function()
      fixture.write_script(COPY_TEXT .. ', w = { from = "w", map = print }')
      rejected("views: w: from and with lead to a cycle", "run", "views.lua")
      assert.equal("rows", topics())
    end)

    for _, name in ipairs { "source", "other", "v", "v.memo" } do
      it("if retention can delete rows of the table " .. name, function()
        assert(store:topic(name, { cleanup_policy = "compact,delete", retention_ms = 1000 }))
        for _, input in ipairs { "source", "other" } do
          if input ~= name then put(input, {}) end
        end
        local before = topics()
        local views = { u = COPY.v, v = { from = "source", with = { "other" }, map = same } }
        fails("policy", ("retention can delete live keys of topic '%s'"):format(name),
          fixture.script(views))
        assert.equal(before, topics())
        assert.same({}, store:group("g") and store:group("g").offsets or {})
      end)
    end

    it("with any --from but earliest, or with --no-commit", function()
      fixture.write_script(COPY_TEXT)
      rejected("only earliest is possible", "run", "views.lua", "--from", "latest")
      rejected("only earliest is possible", "run", "views.lua", "--from", "1")
      rejected("%-%-no%-commit cannot be used .* views", "run", "views.lua", "--no-commit")
      fails("policy", "only earliest is possible", fixture.script(COPY), { from = "latest" })
      assert.equal("rows", topics())
    end)
  end)

  it("resumes once a retention that was added while it ran is removed", function()
    local job, topic = assert(store:job(fixture.script(COPY, 1))), store:topic "rows"
    assert(job:wait())
    assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = 1000 })
    assert(topic:delete_records(topic:latest()))
    service.blocked_ms = 0
    assert.equal("policy", select(3, job:wait()))
    assert(topic:alter { cleanup_policy = "compact" })
    put("rows", { c = 3 })
    assert(job:wait(60000) and job:close())
    assert.same({ c = 3 }, rows "v")
  end)

  describe("replaces foreign keys only with from = earliest", function()
    local function check(name)
      fails("policy", ("table '%s' has keys that no view has written"):format(name),
        fixture.script(COPY))
      assert.same({ mine = 7 }, rows(name))
      assert(fixture.drain(fixture.script(COPY), { from = "earliest" }))
      assert.same({ a = 1, b = 2 }, rows "v")
      assert(build(COPY).complete)
    end

    for _, name in ipairs { "v", "v.memo" } do
      it("in a table called " .. name, function()
        put(name, { mine = 7 })
        check(name)
      end)
    end

    it("in a table that has replaced the view", function()
      build(COPY)
      assert(store:delete_topic "v")
      put("v", { mine = 7 })
      check "v"
    end)
  end)

  it("takes an existing table whose keys are all deleted", function()
    put("v", { mine = 7 })
    put("v", { mine = false })
    build(COPY)
    assert.same({ a = 1, b = 2 }, rows "v")
  end)

  it("warns once if another group last built a view", function()
    assert.same({}, build(COPY, "1").warnings)
    put("rows", { a = false })
    local other = fixture.script(COPY, "1", "other")
    assert.same({ "group 'g' last built view 'v'; only one job should have it" },
      assert(fixture.drain(other)).warnings)
    assert.same({ b = 2 }, rows "v")
    assert.same({}, assert(fixture.drain(other)).warnings)
  end)

  it("leaves a view to the running job of another group, until that ends", function()
    local first = assert(store:job(fixture.script(COPY, "1")))
    assert(first:wait())
    fixture.write_script 'v = { from = "rows", map = function() return 0 end }'
    rejected("view 'v' is busy", "run", "views.lua", "--group", "third")
    local negated = { v = { from = "rows", map = function(n) return -n end } }
    local second = assert(store:job(fixture.script(negated, "2", "other")))
    assert(second:run(0))
    assert.equal("standby", second:stats().state)
    assert.matches("view 'v' is busy", second:stats().error)
    assert.same({ a = 1, b = 2 }, rows "v")
    assert(first:close() and second:wait() and second:close())
    assert.same({ a = -1, b = -2 }, rows "v")
  end)

  it("makes a removed view raise, and warns at each start until its memo is deleted", function()
    build({ v = COPY.v, old = COPY.v }, "1")
    put("rows", { a = false })
    for _ = 1, 2 do
      local warnings = build(COPY, "2").warnings
      assert.equal(1, #warnings)
      assert.matches("view old is no longer in the script.* old and old.memo", warnings[1])
    end
    assert.same({ { b = 2 }, { a = 1, b = 2 } }, { rows "v", fixture.consumed "old" })
    fixture.raises("view old is out of date: it is no longer in", fixture.get, "old", "a")
    assert(store:delete_topic "old.memo")
    assert.same({}, build(COPY, "2").warnings)
  end)

  describe("whose input is missing", function()
    local MISSING = "input topic 'rows' does not exist"

    it("is rejected by a single run, which creates nothing", function()
      assert(store:delete_topic "rows")
      fixture.write_script(COPY_TEXT)
      rejected(MISSING, "run", "views.lua")
      assert.equal("", topics())
    end)

    it("retries in a program, and its views raise meanwhile", function()
      local job = assert(store:job(fixture.script(COPY, "1")))
      assert(job:wait() and store:delete_topic "rows")
      service.blocked_ms = 0
      local _, message, code = job:wait()
      assert.same({ "unknown_topic", "retrying" }, { code, job:stats().state })
      assert.matches(MISSING, message)
      assert.same({ "v v.memo", { a = 1, b = 2 } }, { topics(), fixture.consumed "v" })
      fixture.raises("view v is out of date: an input", fixture.get, "v", "a")
      put("rows", { b = 2, c = 3 })
      assert(job:wait(60000))
      assert.equal("running", job:stats().state)
      assert.same({ b = 2, c = 3 }, rows "v")
      assert(job:close())
    end)

    it("are incomplete for other processes, if an edit has misspelled it", function()
      fixture.build(COPY, "1")
      local job = assert(store:job(fixture.script { v = { from = "rwos", map = type } }))
      assert.equal("unknown_topic", select(3, job:wait(0)))
      assert.same({ complete = false, ready = true, failing_rows = 0 }, store:group "g".views)
      assert.is_false(fixture.is_ready "v")
      job:close()
      fixture.build(COPY, "1")
      assert.same({ true, { a = 1, b = 2 } }, { store:group "g".views.complete, rows "v" })
    end)

    it("cannot stop a view that another process keeps current", function()
      local job = assert(store:job(fixture.script(COPY, "1")))
      assert(job:wait())
      fixture.write_script 'v = { from = "rwos", map = type }'
      rejected("'rwos' does not exist", "run", "views.lua")
      assert.same({ a = 1, b = 2 }, rows "v")
      assert(job:close())
    end)

    it("waits with --follow, and keeps the logs of its views meanwhile", function()
      assert(fixture.drain(fixture.write_script(COPY_TEXT)))
      assert(store:delete_topic "rows")
      local watcher = assert(store:kv "v"):watch()
      local pipe, pid = scripts.start_sediment(fixture.directory, "run", "views.lua", "--follow",
        "-q", "--store", "store")
      local line, kept = pipe:read "*l", fixture.consumed "v"
      put("rows", { c = 3 })
      local changes = {}
      for i = 1, 3 do changes[i] = watcher:poll(60000) end
      local last = fixture.consumed "v"
      os.execute("kill " .. pid)
      pipe:read "*a"
      pipe:close()
      assert.matches(MISSING, line)
      table.sort(changes)
      assert.same({ { a = 1, b = 2 }, { "a", "b", "c" }, { c = 3 } }, { kept, changes, last })
    end)
  end)
end)

describe("a view's topics", function()
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  it("keep the memo's keys from the store's default policy script", function()
    local script = 'return { key = function(k) if k.key ~= "all" then return "delete" end end }'
    assert(store:policy("drop", script))
    assert(store:topic("rows", { cleanup_policy = "compact", policy_script = "" }))
    assert(store:set_defaults { policy_script = "drop" })
    local total = { v = { from = "rows", sum = function(n, view) view:emit("all", n) end } }
    put("rows", { a = 1, b = 2 })
    build(total)
    local memo = assert(store:topic "v.memo")
    assert(memo:roll())
    assert.equal(0, assert(memo:compact()).expired)
    put("rows", { a = 7 })
    build(total)
    assert.equal(9, rows("v").all.sum)
  end)

  it("are recognized as having tuples for keys, whatever their parts", function()
    for i, key in ipairs { { "a" }, { 12 }, { 2027, "x" }, { "a", "b" } } do
      local name = "t" .. i
      local kv = assert(store:kv(name, { key_format = "tuple" }))
      assert(kv:put(key, "1"))
      kv:close()
      rejected("%-%-key%-format tuple", "get", name, "missing")
    end
  end)
end)

describe("sediment apply", function()
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  it("still creates a topic called views", function()
    local definition = '{ views = { partitions = 2, cleanup_policy = { "compact" } } }'
    for _, text in ipairs { definition, "{ topics = " .. definition .. " }" } do
      disk.write(fixture.directory .. "/topics.lua", "return " .. text)
      support.succeeded(fixture.sediment("apply", "topics.lua"))
      assert.equal(2, assert(store:topic "views"):partitions())
      assert(store:delete_topic "views")
    end
  end)

  it("does not take a script's views for such a topic", function()
    fixture.write_script(COPY_TEXT)
    fixture.sediment("apply", "views.lua")
    assert.equal("", topics())
  end)
end)
