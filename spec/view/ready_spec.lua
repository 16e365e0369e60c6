-- table:ready(): whether a view is built from loaded inputs, and some read of it succeeds.
local Output = require "sediment.job.output"
local fixture = require "view.fixture"
local mirrored = require "mirrored"
local scripts = require "scripts"
local size_limits = require "sediment.job.output.size_limits"
local support = require "support"

local put, transact, COMMIT_BYTES = fixture.put, Output.transact, size_limits.TABLE_JOB
local is_ready = fixture.is_ready

local store

local function add(n, view) view:emit("all", n) end
local function same(n) return n end
local function typo() error "a typo" end

local function sum(f) return { from = "scores", sum = f } end
local function map(f, from) return { from = from or "scores", map = f } end
local function lax_map(f) return { from = "scores", on_error = "skip", map = f } end

local function run(views, schema, options)
  return fixture.drain(fixture.script(views, schema), options)
end

-- Calls `check` after each commit that `work` makes.
local function after_commits(check, work, ...)
  function Output.transact(...)
    transact(...)
    check()
  end
  work(...)
  Output.transact = transact
end

local function stays_ready(name, ...)
  after_commits(function() assert.is_true(is_ready(name)) end, run, ...)
  assert.is_true(is_ready(name))
end

-- The view must have that many keys as soon as it is ready.
local function becomes_ready(name, count, ...)
  local function check()
    if is_ready(name) then assert.equal(count, store:kv(name):count()) end
  end
  assert.is_false(is_ready(name))
  after_commits(check, run, ...)
  assert.is_true(is_ready(name))
end

local function put_many(count)
  local rows = {}
  for i = 1, count do rows["k" .. i] = i end
  put("scores", rows)
  size_limits.TABLE_JOB = 2000
end

describe("table:ready", function()
  before_each(function()
    store = fixture.begin()
    put("scores", { ana = 1, bo = 2, cy = 3 })
  end)

  after_each(function()
    Output.transact, size_limits.TABLE_JOB = transact, COMMIT_BYTES
    fixture.cleanup()
  end)

  it("is false for a table that is no view, and creates nothing", function()
    local topics = #store:topics()
    assert.is_false(is_ready "scores")
    assert.equal(topics, #store:topics())
    assert(store:topic("scores.memo", { retention_ms = 1000 }))
    assert.is_false(is_ready "scores")
  end)

  it("is true for every kind of view and of handle", function()
    local early = assert(store:kv "total")
    assert.is_false(early:ready())
    run { total = sum(add), copy = map(same), by_score = { from = "scores", index = add } }
    assert.is_true(early:ready())
    assert.is_true(store:table("copy"):ready())
    assert.is_true(store:table("copy", { shared = true }):ready())
    assert.is_true(store:kv("by_score", { key_format = "tuple" }):ready())
    assert.is_true(support.open(fixture.path, { readonly = true }):kv("total"):ready())
  end)

  it("can be asked by a job's script", function()
    run { total = sum(add) }
    local answer
    assert(fixture.drain {
      group = "other", topics = { "scores" }, tables = { total = {} },
      on_record = function(_, db) answer = db.total:ready() end,
    })
    assert.is_true(answer)
  end)

  it("raises after close, also once it was true", function()
    run { total = sum(add) }
    local total = assert(store:kv "total")
    assert(total:ready() and total:close())
    assert.error_matches(function() total:ready() end, "use after close: the table is closed")
  end)

  it("makes no system call for a healthy view", function()
    if scripts.shell "strace true 2> /dev/null && echo works" ~= "works\n" then
      return pending "needs strace"
    end
    run { total = sum(add) }
    local program = ([[
      local total = require("sediment").open(%q, { background = false }):kv "total"
      assert(total:ready())
      io.stderr:write "begin"
      for _ = 1, 50 do assert(total:ready()) end
      io.stderr:write "end"]]):format(fixture.path)
    local command = ("strace %s -e %s 2>&1"):format(fixture.LUAS[1], scripts.quote(program))
    local trace = scripts.shell(command)
    assert.matches('write%(2, "begin"[^\n]*\nwrite%(2, "end"', trace)
  end)

  it("waits for the end of a first build, also in a view of a view", function()
    put_many(500)
    becomes_ready("second", 503, { first = map(same), second = map(same, "first") })
  end)

  it("waits for a view that is added to an old group, or renamed", function()
    put_many(500)
    run({ total = sum(add) }, 1)
    becomes_ready("added", 503, { total = sum(add), added = map(same) }, 2)
    becomes_ready("renamed", 503, { total = sum(add), renamed = map(same) }, 3)
  end)

  it("is true for an empty input, and if the function leaves all good rows out", function()
    put("nothing", {})
    local function picky(n) assert(n ~= 2) end
    run { empty = map(same, "nothing"), filtered = lax_map(picky), of_empty = map(same, "empty") }
    for _, name in ipairs { "empty", "filtered", "of_empty" } do assert(is_ready(name), name) end
  end)

  it("stays true during edits, repairs and in a new group", function()
    local function picky(n) assert(n ~= 2) end
    run({ total = sum(add), empty = map(picky) }, 1)
    stays_ready("empty", { total = sum(add), empty = map(picky) }, 2)
    stays_ready("total", { total = sum(add) }, 3, { from = "earliest" })
    assert(store:delete_group "g")
    assert.is_true(is_ready "total")
    after_commits(function() assert.is_true(is_ready "total") end,
      fixture.drain, fixture.script({ total = sum(add) }, 5, "renamed"))
  end)

  it("is false after a typo in a sum, until its correction has visited all rows", function()
    put_many(500)
    local function by_score(n, view) view:emit(n, 1) end
    run({ total = sum(add) }, 1)
    local total = assert(store:kv "total")
    assert.is_true(total:ready())
    run({ total = sum(typo) }, 2)
    assert.is_false(total:ready())
    becomes_ready("total", 500, { total = sum(by_score) }, 3)
    assert.is_true(total:ready())
  end)

  it("is false in an open handle while every read raises", function()
    run({ total = sum(add), copy = map(same) }, 1)
    local total, copy = assert(store:kv "total"), assert(store:kv "copy")
    assert.same({ true, true }, { total:ready(), copy:ready() })
    run({ total = sum(typo), copy = map(typo) }, 2)
    assert.same({ false, true }, { total:ready(), copy:ready() })
    run({ total = sum(add) }, 3)
    assert.same({ true, false }, { total:ready(), copy:ready() })
    fixture.raises("view copy .* no longer in its script", copy.get, copy, "ana")
    run({ total = sum(add), copy = map(same) }, 1)
    assert.same({ true, "1" }, { copy:ready(), (copy:get "ana") })
  end)

  it("is true for an added view beside one that fails", function()
    run({ total = sum(add) }, 1)
    becomes_ready("copy", 3, { total = sum(typo), copy = map(same) }, 2)
  end)

  it("is false again from the deletion of the view's topics until it is built", function()
    put_many(500)
    run({ copy = map(same) }, 1)
    local copy = assert(store:kv "copy")
    assert(copy:ready() and store:delete_topic "copy" and store:delete_topic "copy.memo")
    assert.is_false(copy:ready())
    local unready_commits = 0
    after_commits(function()
      if copy:ready() then return assert.equal(503, copy:count()) end
      unready_commits = unready_commits + 1
      fixture.raises("view copy has not been built", copy.get, copy, "ana")
    end, run, { copy = map(same) }, 1)
    assert(unready_commits > 1 and copy:ready())
  end)

  it("is false again once only the view's topic was deleted", function()
    put_many(500)
    run({ copy = map(same) }, 1)
    local copy = assert(store:kv "copy")
    assert(copy:ready() and store:delete_topic "copy")
    assert.is_false(copy:ready())
    becomes_ready("copy", 503, { copy = map(same) }, 1)
  end)

  it("survives the deletion of __sediment_jobs", function()
    run({ total = sum(add) }, 1)
    assert(is_ready "total" and store:delete_topic "__sediment_jobs")
    assert.is_true(is_ready "total")
    stays_ready("total", { total = sum(add) }, 1, { from = "earliest" })
  end)

  describe("after a first build that failed on every row", function()
    local function by_score(n, view) view:emit(n, n) end
    local function index(f) return { from = "scores", index = f } end

    it("is false unless the view is a map, or a map of one", function()
      local function join(n, view) return view:get("broken", "ana") or n end
      run {
        broken = map(typo), copy = map(same, "broken"), good = map(same), total = sum(typo),
        joined = { from = "scores", with = { "broken" }, map = join },
        groups = { from = "scores", collect = add, reduce = typo },
      }
      for _, name in ipairs { "total", "joined", "groups" } do
        assert.is_false(is_ready(name), name)
      end
      for _, name in ipairs { "broken", "copy", "good" } do assert.is_true(is_ready(name), name) end
      fixture.raises("row 'ana'.*a typo", fixture.get, "copy", "ana")
    end)

    it("stays false while new rows fail too", function()
      local job = assert(store:job(fixture.script { broken = sum(typo) }))
      local n = 0
      local function write_and_check()
        n = n + 1
        if n < 20 then put("scores", { ["k" .. n] = n }) end
        assert.is_false(is_ready "broken")
      end
      for _ = 1, 5 do after_commits(write_and_check, job.wait, job) end
      assert(job:close())
    end)

    it("is true only once no row and no group fails", function()
      local function picky(n) assert(n > 10) end
      local function reduce(list) assert(list[1] > 10) end
      local views = {
        rows = sum(picky), groups = { from = "scores", collect = by_score, reduce = reduce },
      }
      run(views, 1)
      put("scores", { ana = false, bo = 11 })
      run(views, 1)
      assert.same({ false, false }, { is_ready "rows", is_ready "groups" })
      put("scores", { cy = 12 })
      run(views, 1)
      assert.same({ true, true }, { is_ready "rows", is_ready "groups" })
    end)

    for _, name in ipairs { "first", "second" } do
      it("waits in the " .. name .. " view until a restart has retried all rows", function()
        put_many(500)
        local f = typo
        local views = { first = index(function(...) f(...) end), second = map(same, "first") }
        run(views, 1)
        f = by_score
        put("scores", { di = 4 })
        becomes_ready(name, 504, views, 1)
      end)
    end

    it("waits for a correction that a second edit interrupts", function()
      put_many(500)
      run({ copy = index(typo) }, 1)
      local function interrupt()
        if store:topic "copy":latest() > 0 then error("interrupted", 0) end
      end
      after_commits(interrupt, run, { copy = index(by_score) }, 2)
      becomes_ready("copy", 503, { copy = index(by_score) }, 3)
    end)
  end)

  it("waits for the view of another script", function()
    local second = fixture.script({ second = map(same, "first") }, 1, "h")
    run({ first = sum(typo) }, 1)
    fixture.drain(second)
    run({ first = map(same) }, 2)
    assert.is_false(is_ready "second")
    fixture.drain(second)
    assert.same({ true, 3 }, { is_ready "second", (store:kv("second"):count()) })
  end)

  it("waits for the view of a job that has not taken a step yet", function()
    assert(store:kv "first"):close()
    local first = assert(store:job(fixture.script({ first = map(same) }, 1)))
    local second = assert(store:job(fixture.script({ second = map(same, "first") }, 1, "h")))
    assert(second:wait())
    assert.is_false(is_ready "second")
    assert(first:wait() and first:close())
    assert(second:wait() and second:close())
    assert.same({ true, 3 }, { is_ready "second", (store:kv("second"):count()) })
  end)

  describe("with a mirror from a cluster", function()
    local views = { copy = map(same), of_copy = map(same, "copy"), other = map(same, "plans") }

    before_each(function() put("plans", { basic = 1 }) end)

    it("waits until the view has the rows of the first pass", function()
      mirrored.report(store, "scores", false)
      run(views, 1)
      assert.same({ false, false, true }, { is_ready "copy", is_ready "of_copy", is_ready "other" })
      put_many(500)
      mirrored.report(store, "scores", true)
      becomes_ready("of_copy", 503, views, 1)
    end)

    it("is false if all rows of that pass fail", function()
      put("scores", { ana = false, bo = false, cy = false })
      mirrored.report(store, "scores", false)
      run({ total = sum(typo) }, 1)
      put("scores", { ana = 1 })
      mirrored.report(store, "scores", true)
      run({ total = sum(typo) }, 1)
      assert.is_false(is_ready "total")
    end)

    it("stays true while a later mirror loads", function()
      run(views, 1)
      mirrored.report(store, "scores", false)
      stays_ready("copy", views, 2)
    end)

    it("stays false for a view that leaves the script before that, and returns", function()
      mirrored.report(store, "scores", false)
      run(views, 1)
      put_many(500)
      mirrored.report(store, "scores", true)
      run({ other = views.other }, 2)
      becomes_ready("copy", 503, views, 3)
    end)
  end)
end)
