-- Which reads raise while a row or a group of a view fails, and when they stop.
local Output = require "sediment.job.output"
local disk = require "disk"
local errors = require "sediment.base.errors"
local fixture = require "view.fixture"
local scripts = require "scripts"
local service = require "sediment.scheduler.service"
local support = require "support"
local transient = require "sediment.base.transient"

local build, build_failing, put = fixture.build, fixture.build_failing, fixture.put
local call, get, raises, rows = fixture.call, fixture.get, fixture.raises, fixture.rows

local JSON, BAD_ROW = { format = "json" }, "fails on row 'bo'.*points"

local store

local function points(player) return player.points + 0 end
local function by_team(player, view) view:emit(player.team, points(player)) end

local VIEWS = {
  cards = { from = "players", map = points },
  teams = { from = "players", sum = by_team },
  ranks = { from = "players", index = by_team },
  lists = { from = "players", collect = by_team },
  names = { from = "players", map = function(player) return player.team end },
  twice = { from = "cards", map = function(n) return 2 * n end },
  sizes = { from = "teams", map = function(team) return team.count end },
  joins = { from = "names", with = { "cards" }, map = function(_, view)
    return view:get("cards", view.key)
  end },
  lax = { from = "players", on_error = "skip", sum = by_team },
}

local function begin()
  store = fixture.begin()
  put("players", { ana = { team = "red", points = 5 }, bo = { team = "red", points = 7 } })
end

local function break_row()
  put("players", { bo = { team = "red" }, cy = { team = "blue", points = 1 } })
  return build_failing(BAD_ROW, VIEWS, 1)
end

describe("a failing view whose memo is deleted", function()
  after_each(fixture.cleanup)

  it("raises until a repair has built it", function()
    begin()
    break_row()
    assert(store:delete_topic "teams.memo")
    fixture.fails("policy", "no view has written", fixture.script(VIEWS, 1))
    raises("view teams", get, "teams", "red")
    build_failing(BAD_ROW, VIEWS, 1, { from = "earliest" })
    raises(BAD_ROW, get, "teams", "red")
  end)
end)

local function correct_row()
  put("players", { bo = { team = "red", points = 8 } })
  return build(VIEWS, 1)
end

local function command_fails(pattern, ...)
  local stdout, stderr, status = fixture.sediment(...)
  assert.same({ "", 1 }, { stdout, status })
  assert.matches(pattern, stderr)
end

describe("a row that fails on a change", function()
  before_each(function()
    begin()
    build(VIEWS, 1)
    break_row()
  end)
  after_each(fixture.cleanup)

  it("makes a map raise for its key, for scans and for counts", function()
    for _, method in ipairs { "get", "entry", "record", "ttl", "floor", "ceiling" } do
      raises("view cards " .. BAD_ROW, call, "cards", method, "bo")
    end
    for _, method in ipairs { "pairs", "range", "count" } do
      raises(BAD_ROW, call, "cards", method)
    end
    assert.same({ 5, 1 }, { get("cards", "ana"), get("cards", "cy"), get("cards", "nobody") })
    assert.is_true(fixture.is_ready "cards")
  end)

  it("makes every read of another kind raise, and of the views that read or join it", function()
    for _, name in ipairs { "teams", "ranks", "lists", "sizes", "joins" } do
      raises(BAD_ROW, get, name, "blue")
      assert.is_false(fixture.is_ready(name), name)
    end
    local ranks = assert(store:kv("ranks", { key_format = "tuple" }))
    raises(BAD_ROW, ranks.range, ranks, { prefix = { "blue" } })
    assert.same({ ana = "red", bo = "red", cy = "blue" }, rows "names")
  end)

  it("makes a map of that map raise only for its key", function()
    raises("row 'bo'", get, "twice", "bo")
    raises("row 'bo'", call, "twice", "count")
    assert.same({ 10, 2 }, { get("twice", "ana"), get("twice", "cy") })
  end)

  it("is only left out with on_error = skip", function()
    assert.same({ red = { count = 1, sum = 5 }, blue = { count = 1, sum = 1 } }, rows "lax")
    assert.matches("points", fixture.failures("lax")["row/bo"])
  end)

  it("loses its results, which consumers, `cat` and copies get without an error", function()
    assert.same({ ana = 5, cy = 1 }, fixture.consumed "cards")
    assert.same({ count = 1, sum = 5 }, fixture.consumed("teams").red)
    assert.matches('"sum":5', (support.succeeded(fixture.sediment("cat", "teams"))))
    support.succeeded(scripts.sediment(fixture.directory, "copy", "store", "teams", "other"))
    local copy = assert(support.open(fixture.directory .. "/other"):kv("teams", JSON))
    assert.same({ 5, false }, { copy:get("red").sum, copy:ready() })
  end)

  it("fails a transaction that reads it", function()
    local cards, teams = assert(store:kv("cards", JSON)), assert(store:kv "teams")
    for _, read in ipairs {
      function(tx) tx:get(cards, "bo") end,
      function(tx) tx:get(teams, "red") end,
      function(tx) tx:range(cards)() end,
    } do
      local _, message, code = store:transaction(read)
      assert.equal("script", code)
      assert.matches(BAD_ROW, message)
    end
    assert(store:transaction(function(tx) assert.equal(5, (tx:get(cards, "ana"))) end))
  end)

  it("makes every kind of table raise, also in a read-only store", function()
    local readonly = support.open(fixture.path, { readonly = true })
    for _, tbl in ipairs {
      assert(store:table "teams"), assert(store:table("teams", { shared = true })),
      assert(readonly:kv "teams"), (assert(readonly:table "teams")),
    } do
      raises(BAD_ROW, tbl.get, tbl, "red")
      raises(BAD_ROW, tbl.count, tbl)
    end
  end)

  it("fails `get` and `dump`, and is listed in the memo", function()
    command_fails(BAD_ROW, "get", "cards", "bo")
    command_fails(BAD_ROW, "dump", "cards")
    assert.equal("5\n", (fixture.sediment("get", "cards", "ana")))
    assert.matches("^failed/row/bo\t[^\n]*points[^\n]*\n$",
      (fixture.sediment("dump", "teams.memo", "--prefix", "failed/")))
  end)

  it("ends its errors once it is corrected", function()
    assert.equal(0, correct_row().failing_rows)
    assert.same({ ana = 10, bo = 16, cy = 2 }, rows "twice")
    assert.same({ 13, 8, 1 }, { get("teams", "red").sum, get("joins", "bo"), get("sizes", "blue") })
    for name in pairs(VIEWS) do assert.is_true(fixture.is_ready(name), name) end
  end)

  it("reaches the views of another job, as does its correction", function()
    local views = {
      outer = { from = "teams", map = function(team) return team.sum end },
      outer_cards = { from = "cards", map = function(n) return -n end },
    }
    local script = fixture.script(views, 1, "outer")
    fixture.fails("script", "row 'bo'", script)
    raises("row 'bo'", get, "outer", "blue")
    raises("row 'bo'", get, "outer_cards", "bo")
    assert.equal(-5, get("outer_cards", "ana"))
    correct_row()
    assert(fixture.drain(script))
    assert.same({ 13, -8 }, { get("outer", "red"), get("outer_cards", "bo") })
  end)

  it("is an outage for a job that reads it, and causes no dead letter", function()
    local sums, teams = {}, assert(store:kv("teams", JSON))
    local job = assert(store:job {
      group = "reader", topics = { "players" }, dead_letter = "rejected",
      on_record = function(record) sums[record.key] = teams:get("red").sum end,
    })
    service.blocked_ms = 0
    assert.matches(BAD_ROW, (select(2, job:wait())))
    assert.equal("retrying", job:stats().state)
    correct_row()
    assert(job:wait(60000) and job:close())
    assert.same({ ana = 13, bo = 13, cy = 13 }, sums)
    local rejected = store:topic "rejected"
    assert.equal(0, rejected and rejected:latest() or 0)
  end)

  it("cannot be hidden by a config, and no config makes a healthy view raise", function()
    disk.write(fixture.directory .. "/topics.lua",
      'return { teams = { cleanup_policy = "compact" }, names = { cleanup_policy = "compact" } }')
    for name, status in pairs { teams = "ready", names = "removed" } do
      local _, stderr = fixture.sediment("topics", name, "--set", "view.status=" .. status)
      assert.matches("view%.status", stderr)
      assert(store:topic(name):alter { segment_bytes = 2 ^ 24 })
    end
    support.succeeded(fixture.sediment("apply", "topics.lua", "--reset"))
    raises(BAD_ROW, get, "teams", "red")
    assert.equal("red", get("names", "ana"))
  end)
end)

describe("a view", function()
  before_each(begin)
  after_each(fixture.cleanup)

  it("begins and ends to raise in the handles that are open", function()
    build(VIEWS, 1)
    local handles = {
      assert(store:kv("cards", JSON)), assert(store:kv "cards"), assert(store:table "cards"),
      (assert(store:table("cards", { shared = true }))),
    }
    local function read_until_compiled(tbl)
      for _ = 1, 300 do tbl:get "bo" end
      return tonumber((tbl:get "bo"))
    end
    for _, tbl in ipairs(handles) do assert.equal(7, read_until_compiled(tbl)) end
    local next_row = handles[2]:range()
    next_row()
    break_row()
    for _, tbl in ipairs(handles) do raises(BAD_ROW, read_until_compiled, tbl) end
    raises(BAD_ROW, next_row)
    put("players", { bo = false })
    build(VIEWS, 1)
    for _, tbl in ipairs(handles) do assert.is_nil(read_until_compiled(tbl)) end
  end)

  it("raises until it has been built", function()
    fixture.write_script 'v = { from = "players", map = function() os.exit(0) end }'
    fixture.sediment("run", "views.lua")
    raises("view v has not been built", get, "v", "ana")
    assert.is_false(fixture.is_ready "v")
  end)

  it("raises after a run whose script names a missing input, until the next good one", function()
    build({ cards = VIEWS.cards }, 1)
    fixture.write_script 'cards = { from = "players", with = { "plnas" }, map = type }'
    command_fails("plnas", "run", "views.lua")
    raises("an input of its job does not exist", get, "cards", "ana")
    build({ cards = VIEWS.cards }, 1)
    assert.equal(5, get("cards", "ana"))
  end)

  it("keeps its status in a backup", function()
    build(VIEWS, 1)
    break_row()
    support.succeeded(fixture.sediment("backup", "saved"))
    local saved = support.open(fixture.directory .. "/saved")
    local names, teams = assert(saved:kv("names", JSON)), assert(saved:kv "teams")
    assert.same({ true, "red" }, { names:ready(), (names:get "ana") })
    raises(BAD_ROW, teams.get, teams, "red")
  end)

  -- spec/full_disk/views.lua fills a real disk.
  describe("whose commits fail for lack of space", function()
    local transact, job = Output.transact, nil

    local function wait_on_full_disk()
      function Output.transact() errors.fail("disk_full", transient.note "No space left") end
      assert.is_nil(job:wait())
      assert.equal("disk_full", job:stats().code)
      Output.transact = transact
    end

    before_each(function()
      job = assert(store:job(fixture.script(VIEWS, 1)))
      assert(job:wait())
      service.blocked_ms = 0
    end)
    after_each(function()
      Output.transact = transact
      job:close()
    end)

    it("stays readable if no row fails", function()
      put("players", { bo = false })
      wait_on_full_disk()
      assert.equal(12, get("teams", "red").sum)
      assert(job:wait(60000))
      assert.equal(5, get("teams", "red").sum)
    end)

    it("raises for a failure that it cannot save, and not once the row is corrected", function()
      put("players", { bo = { team = "red" } })
      wait_on_full_disk()
      raises("view teams fails", get, "teams", "red")
      raises("view cards fails", get, "cards", "bo")
      put("players", { bo = { team = "red", points = 8 } })
      assert(job:wait(60000))
      assert.same({ 13, 8 }, { get("teams", "red").sum, get("cards", "bo") })
    end)
  end)
end)
