-- The invariants of job/view/README.md, one kind of edit at a time.
local fixture = require "view.fixture"
local support = require "support"

local build, put, rows = fixture.build, fixture.put, fixture.rows

local store

local function same(row) return row end

local function fails(views, pattern)
  fixture.fails("script", pattern or "would remove", fixture.script(views, 2))
end

local function keys(name, key_format)
  return table.concat(require("sediment.base.check").sorted_keys(rows(name, key_format)), " ")
end

local function map(from, f, with) return { from = from, with = { with }, map = f } end

local function teams(name)
  return { from = "players", sum = function(p, view) view:emit(name(p), 1) end }
end

local function team_of(player) return player.team end

local function needs_points(player) return player.points + 0 and player.team:lower() end

describe("a failed edit", function()
  before_each(function()
    store = fixture.begin()
    put("players", {
      a = { team = "RED", points = 1 }, b = { team = "BLUE" }, c = { team = "GREEN", points = 3 },
    })
  end)
  after_each(fixture.cleanup)

  it("keeps the old groups of a sum, until their rows are deleted", function()
    build({ teams = teams(team_of) }, 1)
    fails { teams = teams(needs_points) }
    assert.equal("BLUE GREEN RED", keys "teams")
    put("players", { a = false })
    fails { teams = teams(needs_points) }
    assert.equal("BLUE GREEN", keys "teams")
    put("players", { b = false })
    assert(build({ teams = teams(needs_points) }, 2).consistent_since)
    assert.equal("green", keys "teams")
    for key in store:kv "teams.memo":range() do assert.not_matches("^[flnou]", key) end
  end)

  it("keeps the rows that read a renamed key, and passes deletions to them", function()
    put("fans", { x = "RED", y = "BLUE" })
    local function size(team, view) return view:get("teams", team).count end
    local views = { teams = teams(team_of), sizes = map("fans", size, "teams") }
    build(views, 1)
    views.teams = teams(function(player) return player.team:lower() end)
    fails(views, "view sizes")
    assert.same({ "blue green red", "x y" }, { keys "teams", keys "sizes" })
    put("players", { a = false })
    fails(views)
    assert.equal("y", keys "sizes")
  end)

  it("keeps a view whose `from` has new keys, all of which fail", function()
    build({ teams = teams(team_of), v = map("teams", same) }, 1)
    fails { teams = teams(function(p) return p.team:lower() end), v = map("teams", error) }
    assert.equal("BLUE GREEN RED", keys "v")
  end)

  it("removes no row of a later view until it is corrected", function()
    build({ u = map("players", team_of), v = map("players", same) }, 1)
    local views = { u = map("players", needs_points) }
    views.v = map("players", function(p) return p.points == 1 and "new" or nil end)
    fails(views)
    assert.same({ "a b c", "new" }, { keys "v", rows("v").a })
    put("players", { b = { team = "BLUE", points = 2 } })
    assert.same({ true, "a" }, { build(views, 2).complete, keys "v" })
  end)

  it("keeps the rows that it leaves out before its first failure", function()
    build({ v = map("players", team_of) }, 1)
    fails { v = map("players", function(p) return p.points == 3 and p.typo.name or nil end) }
    assert.equal("a b c", keys "v")
  end)

  it("keeps the old groups if reduce fails on all new ones", function()
    local function views(name, reduce)
      local function collect(player, view) view:emit(name(player.team), 1) end
      return { v = { from = "players", collect = collect, reduce = reduce } }
    end
    build(views(same), 1)
    fails(views(string.lower, error))
    assert.equal("BLUE GREEN RED", keys "v")
  end)

  for _, from in ipairs { "players", "u" } do
    it("keeps the rows from " .. from .. " whose inputs are written again unchanged", function()
      local function views(member)
        local function limit(_, view) return view:get("plans", "basic")[member] + 0 end
        local function copy(_, view) return view:get("plans", "basic") end
        return { u = map("players", copy, "plans"), v = map(from, limit, "plans") }
      end
      for i = 1, 120 do put("players", { ["k" .. i] = 1 }) end -- The join needs a scan.
      put("plans", { basic = { limit = 1 } })
      build(views "limit", 1)
      local before = rows "v"
      for _ = 1, 2 do
        put("plans", { basic = { limit = 1 } })
        put("players", { k1 = 1 })
        fails(views "typo")
        assert.same(before, rows "v")
      end
      put("players", { k1 = 2 })
      put("players", { k1 = 2 })
      fails(views "typo")
      before.k1 = nil
      assert.same(before, rows "v")
    end)
  end

  local REPETITIONS = {
    ["a rewrite of their file"] = function(load)
      for _ = 1, 8 do load() end
    end,
    ["many versions"] = function()
      for _ = 1, 150 do put("plans", { basic = { limit = 1 } }) end
    end,
    ["a new deadline"] = function()
      assert(store:kv "plans":put("basic", '{"limit":1}', { ttl = "1h" }))
    end,
    ["the loss of their file"] = function(load)
      load()
      assert(store:close())
      assert(os.execute("rm " .. fixture.path .. "/*.shared"))
      store = assert(require("sediment").open(fixture.path))
      fixture.store, require("job.fixture").store = store, store
    end,
  }

  for name, repeat_values in pairs(REPETITIONS) do
    it("keeps the rows whose unchanged inputs are hidden by " .. name, function()
      local function load()
        for i = 1, 120 do put("wide", { ["k" .. i] = ("x"):rep(2000) }) end
      end
      local function views(member)
        local function copy(_, view) return view:get("plans", "basic") end
        local function collect(plan, view) view:emit(view.key, plan) end
        return {
          u = map("wide", copy, "plans"),
          v = map("wide", function(...) return copy(...)[member] + 0 end, "plans"),
          w = map("u", function(plan) return plan[member] + 0 end),
          x = { from = "u", collect = collect, reduce = function(l) return l[1][member] + 0 end },
        }
      end
      load()
      put("plans", { basic = { limit = 1 } })
      build(views "limit", 1)
      local expected = rows "v"
      for _ = 1, 2 do
        repeat_values(load)
        fails(views "typo")
        assert.same({ expected, expected, expected }, { rows "v", rows "w", rows "x" })
      end
      repeat_values(load)
      put("wide", { k7 = false })
      expected.k7 = nil
      fails(views "typo")
      assert.same({ expected, expected, expected }, { rows "v", rows "w", rows "x" })
      assert(build(views "limit", 3).complete and store:close())
    end)
  end

  it("applies a revocation that succeeds, although a rewrite hides the earlier value", function()
    local function auth(p, view) return p.team and view:get("u", "c") end
    build({ u = map("players", same), v = map("players", auth, "u") }, 1)
    local views = { u = map("players", error), v = map("players", auth, "u") }
    fails(views)
    put("players", { a = { points = 0 }, b = false })
    put("players", { b = { points = 0 } })
    for i = 1, 300 do put("players", { ["k" .. i] = { points = 0 } }) end
    fails(views)
    assert.equal("c", keys "v")
    assert.is_nil(rows("u").b)
  end)

  it("removes a stray of a view that has no completed results to keep", function()
    local views = { u = map("players", same) }
    build(views, 1)
    views.u = map("players", error)
    views.v = teams(function(player)
      put("v", { stray = 1 })
      return player.team
    end)
    fails(views)
    assert.is_nil(rows("v").stray)
  end)

  it("removes a kept row once a row that it has missed is inserted", function()
    local function views(f)
      local function check(_, view) return view:get("bans", view.key) and f() or 1 end
      return { v = map("players", check, "bans"), w = map("players", f) }
    end
    put("bans", {})
    build(views(os.clock), 1)
    put("bans", { a = true })
    fails(views(error))
    assert.equal("b c", keys "v")
  end)

  it("passes deletions on through a view that --from earliest has given new keys", function()
    build({ teams = teams(team_of), v = map("teams", same) }, 1)
    put("players", { a = false })
    local views = { teams = teams(function(p) return p.team:lower() end), v = map("teams", error) }
    assert.is_nil(fixture.drain(fixture.script(views, 2), { from = "earliest" }))
    assert.equal("BLUE GREEN", keys "v")
    put("players", { b = false })
    fails(views)
    assert.equal("GREEN", keys "v")
  end)

  it("passes a deletion to the row that an earlier failed edit has left as a map's", function()
    build({ v = teams(team_of) }, 1)
    fails { v = map("players", needs_points) }
    assert.equal("BLUE GREEN RED a", keys "v")
    put("players", { a = false })
    fixture.fails("script", "would remove", fixture.script({ v = teams(error) }, 3))
    assert.equal("BLUE GREEN", keys "v")
  end)

  it("is not one that renames views with an old bad row", function()
    local function views(first, second)
      return {
        [first] = map("players", same), [second] = map(first, needs_points), v = map(second, same),
      }
    end
    build(views("t", "u"), 1)
    assert(build(views("t", "u2"), 2).complete)
    assert(build(views("t3", "u3"), 3).complete)
  end)

  it("keeps a row that is written again with its members in another order", function()
    assert(store:kv "players":put("a", '{"team":"RED","points":1}'))
    build({ v = map("players", team_of) }, 1)
    assert(store:kv "players":put("a", '{"points":1,"team":"RED"}'))
    fails { v = map("players", error) }
    assert.equal("a b c", keys "v")
  end)

  it("is also one that fails on the readers of a waiting update", function()
    local function views(member)
      local function size(p, view) return p.points or view:get("clubs", p.team)[member] + 0 end
      return { v = map("players", size, "clubs") }
    end
    put("clubs", { BLUE = { n = 1 } })
    build(views "n", 1)
    put("clubs", { BLUE = { n = 2 } })
    for _ = 1, 2 do fails(views "size") end
    assert.equal("a c", keys "v")
    put("clubs", { BLUE = { size = 2 } })
    assert.same({ true, "a b c" }, { build(views "size", 2).complete, keys "v" })
  end)

  it("keeps a view that an earlier failed edit has added", function()
    build({ v = map("players", same) }, 1)
    fails { u = map("players", same), v = map("players", error) }
    local views = { u = map("players", error), v = map("players", same) }
    fixture.fails("script", "view u", fixture.script(views, 3))
    assert.equal("a b c", keys "u")
  end)

  for _, from in ipairs { "committed", "earliest" } do
    it("passes on the deletions that a start from " .. from .. " has skipped", function()
      local views = { t = map("players", same), u = map("t", same) }
      views.v = map("players", function(_, view) return view:get("u", "c") end, "u")
      build(views, 1)
      put("players", { a = false })
      if from == "committed" then assert(store:delete_group "g") end
      views.u = map("t", error)
      assert.equal("script", select(3, fixture.drain(fixture.script(views, 2), { from = from })))
      assert.same({ "b c", "b c" }, { keys "u", keys "v" })
    end)
  end

  it("keeps the rows of a map that it turns into an index", function()
    build({ v = map("players", team_of) }, 1)
    local views = { v = { from = "players", index = function(p, view)
      view:emit(needs_points(p), 1)
    end } }
    put("players", { a = false })
    fails(views)
    assert.equal("b c", keys "v")
  end)

  it("is one whose new view fails two steps before an old one", function()
    build({ v = map("players", team_of) }, 1)
    fails({ t = map("players", needs_points), u = map("t", same), v = map("u", same) }, "view t")
    assert.equal("a b c", keys "v")
  end)

  it("is not one whose new view fails only on an old bad row", function()
    build({ v = map("players", needs_points) }, 1)
    local stats = build({ u = map("players", needs_points), v = map("u", same) }, 2)
    assert.same({ true, 1, "a c" }, { stats.complete, stats.failing_rows, keys "v" })
  end)

  it("ends when a row appears that only the new function reads", function()
    build({ v = map("players", team_of) }, 1)
    put("clubs", { RED = { n = 1 }, GREEN = { n = 3 } })
    local function club(player, view) return view:get("clubs", player.team).n end
    local job = assert(store:job(fixture.script({ v = map("players", club, "clubs") }, 2)))
    assert.equal("script", select(3, job:wait()))
    assert.equal("script", select(3, job:run()))
    assert.same({ "failed", true }, { job:stats().state, job:stats().ready })
    assert.equal(1, select(2, fixture.take_log():gsub("would remove", "")))
    put("clubs", { BLUE = { n = 2 } })
    assert(job:wait() and job:stats().complete and job:close())
    assert.same({ a = 1, b = 2, c = 3 }, rows "v")
  end)

  it("is also one whose failing changes have left a view without rows", function()
    build({ v = map("players", function(p) return p.points end) }, 1)
    put("players", { a = { points = 2 }, c = false })
    fails { v = map("players", function(p) return p.points and p.points.typo end) }
  end)

  it("logs its first kept row at once, and ends although reduce rejects the old values", function()
    local function views(value, reduce)
      local function collect(player, view) view:emit("all", value(player)) end
      return { v = { from = "players", collect = collect, reduce = reduce } }
    end
    local function total(list) return list[1] + list[2] end
    build(views(team_of), 1)
    fails(views(error, total))
    assert.matches("warning: the changed script fails in view v, on row 'a'", fixture.take_log())
    build(views(function(player) return player.points end, total), 3)
    assert.same({ all = 4 }, rows "v")
  end)

  it("lists no change for readers that are current", function()
    local views = { t = map("players", same), u = map("t", same), v = map("players", same) }
    build(views, 1)
    views.v = map("players", error)
    fails(views)
    local before = store:topic "t.memo":latest()
    put("players", { a = false })
    fails(views)
    assert.same({ "b c", before }, { keys "u", (store:topic "t.memo":latest()) })
  end)

  it("lets an expired row leave, and one whose tombstone the job has missed", function()
    assert(store:kv "players":put("d", '{"team":"RED"}', { ttl = "1s" }))
    build({ u = map("players", team_of), v = map("u", same) }, 1)
    put("players", { a = false })
    assert(store:delete_group "g")
    local views = { u = map("players", error), v = map("u", same) }
    fails(views)
    assert.same({ "b c d", true }, { keys "v", store:group "g".views.ready })
    support.now = support.now + 2000
    fails(views)
    assert.equal("b c", keys "v")
  end)

  for _, flag in ipairs { "--quiet", "--follow" } do
    it("ends a run with " .. flag .. " after the waiting records", function()
      local text = 'u = { from = "players", map = %s }, v = { from = "u", map = tostring }'
      assert(fixture.drain(fixture.write_script(text:format "type")))
      fixture.write_script(text:format "error")
      put("players", { a = false })
      assert.equal(1, select(3, fixture.sediment("run", "views.lua", flag)))
      assert.equal("b c", keys "v")
      assert.matches("an edit has failed", (fixture.sediment "groups"))
    end)
  end
end)

describe("a function that needs its host", function()
  local has_host

  local function hosted(row) return assert(has_host, "no host") and row end

  local function repair(views, schema)
    return fixture.drain(fixture.script(views, schema), { from = "earliest" })
  end

  before_each(function()
    store, has_host = fixture.begin(), true
    put("rows", { a = 1, b = 2 })
  end)
  after_each(fixture.cleanup)

  local VIEWS = {
    ["a map"] = { v = map("rows", hosted) },
    ["a filter"] = { v = map("rows", function(n) return n > 1 and hosted(n) or nil end) },
    ["a view of a view"] = { u = map("rows", same), v = map("u", hosted) },
    reduce = { v = {
      from = "rows", collect = function(n, view) view:emit(view.key, n) end, reduce = hosted,
    } },
  }

  for name, views in pairs(VIEWS) do
    it("is retried by the next start, in " .. name, function()
      for i = 1, 120 do put("rows", { ["k" .. i] = 5 }) end
      has_host = false
      assert(build(views, 1).failing_rows > 120)
      fixture.take_log()
      has_host = true
      assert.same({ 0, "" }, { build(views, 1).failing_rows, fixture.take_log() })
      assert(rows("v").k99)
    end)

    it("makes --from earliest change nothing, in " .. name, function()
      build(views, 1)
      local before, commits = rows "v", store:group "g".offsets
      has_host = false
      assert.matches("no host.*would empty", (select(2, repair(views, 1))))
      assert.same({ before, commits }, { rows "v", store:group "g".offsets })
    end)
  end

  it("is found by --from earliest over several calls of run(0)", function()
    local calls = 0
    local views = { v = map("rows", function(n)
      calls = calls + 1
      if not has_host then require("sediment.core").sleep_ms(25) end
      return hosted(n)
    end) }
    build(views, 1)
    has_host, calls = false, 0
    local job = assert(store:job(fixture.script(views, 1), { from = "earliest" }))
    assert(job:run(0))
    assert.equal(1, calls)
    assert.matches("would empty", (select(2, job:wait())))
    job:close()
    assert.same({ 2, { a = 1, b = 2 } }, { calls, rows "v" })
  end)

  it("empties no view through a new one, or through one that the edit changes", function()
    build({ u = map("rows", same), v = map("u", same) }, 1)
    has_host = false
    local _, message = repair({ t = map("rows", hosted), v = map("t", same) }, 2)
    assert.matches("would empty", message)
    _, message = repair({ u = map("rows", tostring), v = map("u", hosted) }, 3)
    assert.matches("would remove", message)
    assert.same({ a = 1, b = 2 }, rows "v")
  end)

  it("empties no view when a failed edit is undone", function()
    build(VIEWS["a map"], 1)
    fails { v = map("rows", error) }
    has_host = false
    fixture.fails("script", "would empty", fixture.script(VIEWS["a map"], 1))
    assert.same({ a = 1, b = 2 }, rows "v")
  end)

  it("is not assumed of a filter that matches nothing beside an old bad row", function()
    local function above(least)
      return { v = map("rows", function(n) return n > least or nil end) }
    end
    put("rows", { bad = {} })
    build(above(0), 1)
    assert(repair(above(9), 2))
    assert.same({}, rows "v")
  end)

  it("is not assumed of one that only needs the new rows of another view", function()
    build({ u = map("rows", same), v = map("u", same) }, 1)
    local function wrap(n) return { team = n * 2 } end
    assert(repair({ u = map("rows", wrap), v = map("u", team_of) }, 2))
    assert.same({ a = 2, b = 4 }, rows "v")
  end)
end)
