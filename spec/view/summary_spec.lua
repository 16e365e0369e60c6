-- What a build reports, and its warnings.
local fixture = require "view.fixture"
local sediment = require "sediment"

local function log_of(schema, kind, f)
  local stats = fixture.build({ v = { from = "rows", with = { "other" }, [kind] = f } }, schema)
  assert(stats.failing_rows > 0 or #stats.warnings == 0, "an alert would keep firing")
  return fixture.take_log()
end

describe("a build", function()
  before_each(function()
    fixture.begin()
    fixture.put("rows", { a = { id = 7, g = "x" }, b = { id = 8 }, c = { id = 9, g = "y" } })
    fixture.put("other", { [7] = 1 })
  end)
  after_each(fixture.cleanup)

  it("counts its rows, emits, joins and keys, once", function()
    local function join(r, view) view:emit(r.g, view:get("other", r.id) or 0) end
    assert.matches("view v: 3 rows read, 1 without result, 1 emit skipped, 2 of 3 joins found " ..
      "nothing in other; keys: 2 added, 0 changed, 0 removed", log_of(1, "sum", join))
    assert.equal("", log_of(1, "sum", join))
    local log = log_of(2, "sum", function(r, view) view:emit(r.id > 7 and "z" or "x", 2) end)
    assert.matches("view v: 3 rows read; keys: 1 added, 1 changed, 1 removed", log)
    assert.not_matches("warning", log)
  end)

  it("warns of an emptied view, of a join without a match, and of varying parts", function()
    log_of(1, "map", function(r) return r.id end)
    local log = log_of(2, "map", function(r, view) return view:get("other", { r.typo, r.id }) end)
    assert.matches("3 rows read, 3 without.* 3 removed.*warning.*no row.*warning.*no join", log)
    assert.matches("number of parts", log_of(3, "sum", function(r, view)
      if r.g then view:emit(r.id, r.g, 1) else view:emit(r.id, 1) end
    end))
  end)

  it("remembers the types of parts for later runs, and warns once", function()
    local function index(r, view) view:emit("k", r.id, 1) end
    for i, id in ipairs { "none", "9007199254740993", "7", "8" } do
      fixture.put("rows", { d = { id = id } })
      assert.equal(i == 3, log_of(1, "index", index):find "warning.*part 2" ~= nil)
    end
  end)

  it("counts the rows that fail", function()
    fixture.write_script 'v = { from = "rows", sum = function(_, view) view:emit(1, "1,5") end }'
    local _, log, status = fixture.sediment("run", "views.lua")
    assert.matches("decimal%-mark.*3 rows read, 3 failed.*view v fails on row 'a'", log)
    assert.equal(1, status)
  end)

  it("does not fail the command if a view is rightly empty beside a skipped row", function()
    fixture.write_script [[v = { from = "rows", on_error = "skip", reduce = function() end,
      collect = function(r, view) view:emit(r.g:upper(), 1) end }]]
    assert.equal(0, (select(3, fixture.sediment("run", "views.lua"))))
  end)

  it("warns if an empty input empties the view", function()
    log_of(1, "map", function(r) return r.id end)
    assert(fixture.store:kv "none")
    fixture.build({ v = { from = "none", map = function(r) return r end } }, 2)
    assert.matches("warning.*the view is empty", fixture.take_log())
  end)

  it("shows the tuple of a failing row", function()
    assert(fixture.store:kv("pairs", { key_format = "tuple" }):put({ "x", 7 }, "5"))
    fixture.build_failing('%["x",7%]', { v = { from = "pairs", map = error } }, 1)
    assert.matches('["x",7]', fixture.take_log(), 1, true)
  end)

  it("leaves views that log no failure when a new group reads its minimum", function()
    local views = {
      groups = { from = "rows", sum = function(r, view) view:emit(r.g, 1) end },
      sorted = { from = "rows", index = function(r, view) view:emit(r.g, r.id, r) end },
      low = { from = "groups", with = { "sorted" }, map = function(_, view)
        return view:first("sorted", view.key).id
      end },
    }
    fixture.build(views, 1)
    fixture.put("rows", { a = { id = 1, g = "z" } })
    fixture.build(views, 1)
    assert.not_matches("warning", fixture.take_log())
    assert.same({ y = 9, z = 1 }, fixture.rows "low")
  end)

  it("counts the groups that fail", function()
    fixture.write_script [[v = { from = "rows", reduce = error,
      collect = function(_, view) view:emit(1, 1) end }]]
    local _, log = fixture.sediment("run", "views.lua")
    assert.matches("1 failed.*fails on group '1'", log)
  end)

  it("gets no second row from a put without a warning", function()
    assert(fixture.store:kv("pairs", { key_format = "tuple" }):put({ 7, 1 }, "5"))
    local _, log = fixture.sediment("put", "pairs", "[7,1]", "6")
    assert.matches("warning.*format tuple", log)
  end)

  it("writes sediment.array() as a list", function()
    log_of(1, "map", function() return { sediment.array(), sediment.array { 1 }, {} } end)
    assert.equal("[[],[1],{}]", (fixture.store:kv "v":get "a"))
    assert.error_matches(function() sediment.array(1) end, "table expected")
  end)
end)
