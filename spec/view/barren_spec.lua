-- A rebuild that skips every `emit`, as after a misspelt field.
local fixture = require "view.fixture"

local build, build_failing, put = fixture.build, fixture.build_failing, fixture.put
local get, raises, rows = fixture.get, fixture.raises, fixture.rows

local BARREN = "view v fails: its rebuild has got no result"

for _, kind in ipairs { "sum", "index", "collect" } do
  local function by(field)
    local function emit(player, view) view:emit(player[field], player.points) end
    return { v = { from = "players", [kind] = emit } }
  end

  describe("a rebuild that skips every emit of " .. kind, function()
    local store, before

    before_each(function()
      store = fixture.begin()
      put("players", { ana = { team = "red", points = 5 }, bo = { team = "red", points = 7 } })
      build(by "team", 1)
      before = rows "v"
    end)
    after_each(fixture.cleanup)

    it("fails the view at each start, and writes nothing until its rollback", function()
      local log_end = store:topic "v":latest()
      for _ = 1, 2 do build_failing(BARREN, by "tema", 2) end
      raises(BARREN, get, "v", "red")
      assert.is_false(fixture.is_ready "v")
      build(by "team", 1)
      assert.same({ before, log_end }, { rows "v", (store:topic "v":latest()) })
    end)

    it("fails the view in a repair too", function()
      build_failing(BARREN, by "tema", 2, { from = "earliest" })
      raises(BARREN, get, "v", "red")
      build(by "team", 1)
      assert.same(before, rows "v")
    end)

    it("fails a view that was a map, although on_error = skip hides the failures", function()
      build({ v = { from = "players", map = type } }, 2)
      local views = { v = { from = "players", on_error = "skip", [kind] = error } }
      for _ = 1, 2 do build_failing(BARREN, views, 3) end
      raises(BARREN, get, "v", "ana")
    end)

    it("fails the view until a row gives a result, which is then its only one", function()
      build_failing(BARREN, by "club", 2)
      put("players", { cy = { club = "blue", points = 1 } })
      build(by "club", 2)
      assert.matches("^blue[^ ]*$", fixture.consumed_keys "v")
      assert.equal(1, fixture.call("v", "count"))
    end)

    it("is accepted after another change of the script, and if the view was empty", function()
      build_failing(BARREN, by "tema", 2)
      for schema = 3, 4 do
        build(by "tema", schema)
        assert.same({}, rows "v")
      end
    end)
  end)
end
