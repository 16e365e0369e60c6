-- A row that fails in a rebuild keeps its results, until it changes. Consumers see those, while
-- reads raise. These are the invariants of job/view/README.md, one kind of edit at a time.
local fixture = require "view.fixture"
local support = require "support"

local build, put, rows = fixture.build, fixture.put, fixture.rows
local consumed, keys, raises = fixture.consumed, fixture.consumed_keys, fixture.raises

local store

local function same(row) return row end

local function fails(views, pattern)
  fixture.fails("script", pattern or "fails on", fixture.script(views, 2))
end

local function map(from, f, with) return { from = from, with = { with }, map = f } end

local function teams(name)
  return { from = "players", sum = function(p, view) view:emit(name(p), 1) end }
end

local function team_of(player) return player.team end

local function needs_points(player) return player.points + 0 and player.team:lower() end

describe("an edit that fails", function()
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
    assert.equal("BLUE green red", keys "teams")
    raises("row 'b'", fixture.get, "teams", "red")
    put("players", { a = false })
    fails { teams = teams(needs_points) }
    assert.equal("BLUE green", keys "teams")
    put("players", { b = false })
    assert(build({ teams = teams(needs_points) }, 2).consistent_since)
    assert.equal("green", keys "teams")
    for key in store:kv "teams.memo":range() do assert.not_matches("^[flouBESX]", key) end
  end)

  it("keeps the rows that read a renamed key, until they are corrected", function()
    put("fans", { x = "RED", y = "BLUE" })
    local function size(team, view) return view:get("teams", team).count end
    local views = { teams = teams(team_of), sizes = map("fans", size, "teams") }
    build(views, 1)
    views.teams = teams(function(player) return player.team:lower() end)
    fails(views, "view sizes")
    assert.same({ "blue green red", "x y" }, { keys "teams", keys "sizes" })
    put("fans", { x = "red", y = false })
    build(views, 2)
    assert.same({ x = 1 }, rows "sizes")
  end)

  it("raises for the new keys of its `from`, all of which fail", function()
    build({ teams = teams(team_of), v = map("teams", same) }, 1)
    fails { teams = teams(function(p) return p.team:lower() end), v = map("teams", error) }
    raises("row 'red'", fixture.get, "v", "red")
    assert.is_nil(fixture.get("v", "RED"))
  end)

  it("is applied to the other rows and views", function()
    build({ u = map("players", team_of), v = map("players", same) }, 1)
    local views = { u = map("players", needs_points) }
    views.v = map("players", function(p) return p.points == 1 and "new" or nil end)
    fails(views)
    assert.same({ a = "red", b = "BLUE", c = "green" }, consumed "u")
    assert.same({ a = "new" }, rows "v")
    put("players", { b = { team = "BLUE", points = 2 } })
    assert.same({ true, "blue" }, { build(views, 2).complete, rows("u").b })
  end)

  it("raises for the old groups too if reduce fails on all new ones", function()
    local function views(name, reduce)
      local function collect(player, view) view:emit(name(player.team), 1) end
      return { v = { from = "players", collect = collect, reduce = reduce } }
    end
    build(views(same), 1)
    fails(views(string.lower, error))
    raises("group 'blue'", fixture.get, "v", "RED")
    build(views(same), 1)
    assert.same({ BLUE = { 1 }, GREEN = { 1 }, RED = { 1 } }, rows "v")
  end)

  for _, from in ipairs { "players", "u" } do
    it("raises for the rows from " .. from .. " whose joined row is written again", function()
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
        fails(views "typo")
        for _, key in ipairs { "a", "k1", "k99" } do raises(key, fixture.get, "v", key) end
      end
      build(views "limit", 1)
      assert.same(before, rows "v")
    end)
  end

  it("applies a revocation in a view that joins the failing one", function()
    local function auth(p, view) return p.team and view:get("u", "c") end
    build({ u = map("players", same), v = map("players", auth, "u") }, 1)
    local views = { u = map("players", error), v = map("players", auth, "u") }
    fails(views)
    put("players", { a = { points = 0 }, b = false })
    fails(views)
    assert.same({ "c", "c" }, { keys "u", keys "v" })
    raises("view u fails", fixture.get, "v", "c")
  end)

  it("removes a stray of a new view", function()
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
    fixture.build_failing("view v", views, 2, { from = "earliest" })
    assert.same({ "blue green", "" }, { keys "teams", keys "v" })
    raises("row 'blue'", fixture.get, "v", "blue")
  end)

  it("passes a deletion to the row that an earlier edit has left as a map's", function()
    build({ v = teams(team_of) }, 1)
    fails { v = map("players", needs_points) }
    assert.equal("red", fixture.get("v", "a"))
    raises("row 'b'", fixture.get, "v", "b")
    put("players", { a = false })
    fixture.build_failing("view v", { v = teams(error) }, 3)
    assert.is_nil(consumed("v").a)
    build({ v = teams(team_of) }, 1)
    assert.same({ "BLUE GREEN", 1 }, { keys "v", rows("v").BLUE.count })
  end)

  it("removes the results of the readers of a waiting update", function()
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

  it("keeps the rows of a view that an earlier one has added", function()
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

  it("raises for a map that it turns into an index, until its rollback", function()
    build({ v = map("players", team_of) }, 1)
    local views = { v = { from = "players", index = function(p, view)
      view:emit(needs_points(p), 1)
    end } }
    put("players", { a = false })
    fails(views)
    raises("row 'b'", fixture.get, "v", "c")
    build({ v = map("players", team_of) }, 1)
    assert.same({ b = "BLUE", c = "GREEN" }, rows "v")
  end)

  it("keeps the rows of an old view, if a new one fails two steps before it", function()
    build({ v = map("players", team_of) }, 1)
    fails({ t = map("players", needs_points), u = map("t", same), v = map("u", same) }, "view t")
    raises("view t fails on row 'b'", fixture.get, "v", "b")
    assert.equal("a b c", keys "v")
  end)

  it("ends when a row appears that only the new function reads", function()
    build({ v = map("players", team_of) }, 1)
    put("clubs", { RED = { n = 1 }, GREEN = { n = 3 } })
    local function club(player, view) return view:get("clubs", player.team).n end
    local job = assert(store:job(fixture.script({ v = map("players", club, "clubs") }, 2)))
    assert.equal("script", select(3, job:wait()))
    assert.same({ "failed", true }, { job:stats().state, job:stats().ready })
    put("clubs", { BLUE = { n = 2 } })
    assert(job:wait() and job:stats().complete and job:close())
    assert.same({ a = 1, b = 2, c = 3 }, rows "v")
  end)

  it("is logged, and ends although reduce rejects the old values", function()
    local function views(value, reduce)
      local function collect(player, view) view:emit("all", value(player)) end
      return { v = { from = "players", collect = collect, reduce = reduce } }
    end
    local function total(list) return list[1] + list[2] end
    build(views(team_of), 1)
    fails(views(error, total))
    assert.matches("warning: view v fails on row 'a'", fixture.take_log())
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

  it("ends a single run only after the waiting records", function()
    local text = 'u = { from = "players", map = %s }, v = { from = "u", map = tostring }'
    assert(fixture.drain(fixture.write_script(text:format "type")))
    fixture.write_script(text:format "error")
    put("players", { a = false })
    assert.equal(1, select(3, fixture.sediment("run", "views.lua", "--quiet")))
    assert.equal("b c", keys "v")
  end)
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
      assert(fixture.build_failing("no host", views, 1).failing_rows > 120)
      fixture.take_log()
      has_host = true
      assert.same({ 0, "" }, { build(views, 1).failing_rows, fixture.take_log() })
      assert(rows("v").k99)
    end)

    it("writes nothing in a repair and in the start that undoes it, in " .. name, function()
      build(views, 1)
      local before, log_end = rows "v", store:topic "v":latest()
      has_host = false
      assert.matches("no host", (select(2, repair(views, 1))))
      raises("no host", fixture.get, "v", "b")
      has_host = true
      build(views, 1)
      assert.same({ before, log_end }, { rows "v", (store:topic "v":latest()) })
    end)
  end

  it("empties no view in a repair, through a new one or one that the edit changes", function()
    build({ u = map("rows", same), v = map("u", same) }, 1)
    has_host = false
    local _, message = repair({ t = map("rows", hosted), v = map("t", same) }, 2)
    assert.matches("view t fails", message)
    _, message = repair({ u = map("rows", tostring), v = map("u", hosted) }, 3)
    assert.matches("view v fails", message)
    assert.same({ a = 1, b = 2 }, consumed "v")
  end)

  it("empties no view when a typo is undone", function()
    build(VIEWS["a map"], 1)
    fails { v = map("rows", error) }
    has_host = false
    fixture.fails("script", "no host", fixture.script(VIEWS["a map"], 1))
    assert.same({ a = 1, b = 2 }, consumed "v")
  end)

  it("does not fail in a repair if it only needs the new rows of another view", function()
    build({ u = map("rows", same), v = map("u", same) }, 1)
    local function wrap(n) return { team = n * 2 } end
    assert(repair({ u = map("rows", wrap), v = map("u", team_of) }, 2))
    assert.same({ a = 2, b = 4 }, rows "v")
  end)
end)
