-- A rebuild that skips every `emit`, as after a misspelt field.
local Output = require "sediment.job.output"
local fixture = require "view.fixture"
local size_limits = require "sediment.job.output.size_limits"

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
      for _ = 1, 2 do build_failing("view v fails on row", views, 3) end
      raises("view v fails on row", get, "v", "ana")
    end)

    it("is not assumed if the last results have left since the last run", function()
      put("players", { ana = { points = 5 }, bo = { points = 7 } })
      build(by "team", 2)
      assert.same({}, rows "v")
    end)

    it("shows readers no view that changes have shrunk", function()
      local transact = Output.transact
      finally(function() Output.transact = transact end)
      function Output.transact(...)
        transact(...)
        local is_readable, found = pcall(rows, "v")
        assert.same(before, is_readable and found or before)
      end
      put("players", { ana = { team = "red", points = 5 } })
      build_failing(BARREN, by "tema", 2)
    end)

    it("is not assumed without an edit", function()
      assert(store:delete_topic "players")
      put("players", { ana = { points = 5 } })
      build(by "team", 1)
      assert.same({}, rows "v")
    end)

    it("fails the view until a row gives a result, which is then its only one", function()
      build_failing(BARREN, by "club", 2)
      put("players", { cy = { club = "blue", points = 1 } })
      build(by "club", 2)
      assert.matches("^blue[^ ]*$", fixture.consumed_keys "v")
      assert.equal(1, fixture.call("v", "count"))
    end)

    it("is not assumed of a correct edit whose first rows skip theirs", function()
      local transact, commit_bytes, commits = Output.transact, size_limits.TABLE_JOB, 0
      finally(function() Output.transact, size_limits.TABLE_JOB = transact, commit_bytes end)
      local players = { zoe = { team = "red", club = "east", points = 1 } }
      for i = 1, 1200 do players["k" .. i] = { team = "red", points = 1 } end -- Over one slice.
      put("players", players)
      build(by "team", 1)
      size_limits.TABLE_JOB = 20000
      function Output.transact(...)
        transact(...)
        commits = commits + 1
        assert(fixture.call("v", "count") > 0)
      end
      build(by "club", 2)
      assert.matches("^east[^ ]*$", fixture.consumed_keys "v")
      assert.is_true(commits > 2)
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
