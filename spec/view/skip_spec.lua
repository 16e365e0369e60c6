-- With on_error = "skip", a failing row has no result and is no error, unless it fails in a rebuild
-- and has results.
local fixture = require "view.fixture"

local build, put, rows = fixture.build, fixture.put, fixture.rows

local function emit(field)
  return function(row, view) view:emit(view.key, row[field] + 0) end
end

local FUNCTIONS = {
  map = function(field) return function(row) return row[field] + 0 end end,
  sum = emit, index = emit, collect = emit,
}

for kind, new_function in pairs(FUNCTIONS) do
  local function views(field)
    return {
      v = { from = "rows", on_error = "skip", [kind] = new_function(field) },
      reader = { from = "v", map = type },
    }
  end

  -- The first letter of each key, which is that of its row.
  local function readable_rows()
    assert.equal(fixture.call("v", "count"), fixture.call("reader", "count"))
    return (fixture.consumed_keys "v":gsub("(%S)%S*", "%1"))
  end

  describe("a " .. kind .. " that skips failing rows", function()
    before_each(function()
      fixture.begin()
      put("rows", { a = { n = 1 }, b = { n = 2, m = 2 }, x = {} })
      assert.equal(1, build(views "n", 1).failing_rows)
    end)
    after_each(fixture.cleanup)

    it("lacks and lists a bad row, and one that a change makes bad", function()
      assert.equal("a b", readable_rows())
      put("rows", { a = {} })
      assert.equal(2, build(views "n", 1).failing_rows)
      assert.equal("b", readable_rows())
      assert.matches("warning: view v lacks row 'a'", fixture.take_log())
      assert.matches("arithmetic", fixture.failures("v")["row/a"])
      put("rows", { a = { n = 1 }, x = { n = 3 } })
      assert.same({ 0, "a b x" }, { build(views "n", 1).failing_rows, readable_rows() })
    end)

    it("skips a row that has become bad if a rebuild finds it without an edit", function()
      assert(fixture.store:delete_topic "rows")
      put("rows", { a = {}, b = { n = 2 } })
      assert.same({ 1, "b" }, { build(views "n", 1).failing_rows, readable_rows() })
    end)

    it("raises after a typo that only some rows reach, also in a repair", function()
      for _, from in ipairs { "earliest", "earliest", "committed" } do
        fixture.build_failing("view v fails on row 'a'", views "m", 2, { from = from })
      end
      assert.same({ 1, "a b" }, { build(views "n", 1).failing_rows, readable_rows() })
    end)

    for _, from in ipairs { "committed", "earliest" } do
      it("skips the same row in a rebuild from " .. from, function()
        local stats = assert(fixture.drain(fixture.script(views "n", 2), { from = from }))
        assert.same({ 1, "a b" }, { stats.failing_rows, readable_rows() })
      end)

      it("raises after a typo from " .. from .. ", until its rollback", function()
        local before = rows "v"
        for _ = 1, 2 do
          fixture.build_failing("view v fails", views "typo", 2, { from = from })
          fixture.raises("view v fails", fixture.get, "v", "a")
          fixture.raises("view v fails", fixture.call, "reader", "count")
        end
        build(views "n", 1)
        assert.same(before, rows "v")
        -- A repair forgets which row has given which entry or amount, so only a map keeps those.
        local keeps_results = from == "committed" or kind == "map"
        if keeps_results then assert.equal(2, fixture.store:topic "v":latest()) end
      end)
    end

    it("raises for a row with results that fails in a rebuild, until it changes", function()
      fixture.build_failing("view v fails on row 'a'", views "m", 2)
      fixture.raises("row 'a'", fixture.get, "v", "a")
      put("rows", { a = { n = 5 } })
      assert.same({ 2, "b" }, { build(views "m", 2).failing_rows, readable_rows() })
    end)

    it("raises for its bad row once an edit removes the setting", function()
      local strict = views "n"
      strict.v.on_error = nil
      fixture.build_failing("view v fails on row 'x'", strict, 2)
      fixture.raises("row 'x'", fixture.get, "v", "x")
      build(views "n", 1)
      assert.equal("a b", readable_rows())
    end)
  end)
end

describe("on_error of a view", function()
  before_each(fixture.begin)
  after_each(fixture.cleanup)

  it("also skips a group on which reduce fails", function()
    local function reduce(list) return assert(list[1] > 0) end
    local views = { v = { from = "rows", on_error = "skip", collect = emit "n", reduce = reduce } }
    put("rows", { a = { n = 1 }, b = { n = 1 } })
    build(views, 1)
    put("rows", { b = { n = 0 } })
    assert.same({ 1, { a = true } }, { build(views, 1).failing_rows, rows "v" })
  end)

  it("does not skip the failures of the view that it reads", function()
    local views = { u = { from = "rows", map = FUNCTIONS.map "n" } }
    views.v = { from = "u", on_error = "skip", map = type }
    put("rows", { a = { n = 1 }, b = {} })
    fixture.build_failing("row 'b'", views, 1)
    fixture.raises("view u fails on row 'b'", fixture.get, "v", "b")
    assert.equal("number", fixture.get("v", "a"))
  end)
end)
