-- A view's lookup that misses a tuple only because it passes a number as text.
local fixture = require "view.fixture"

local put = fixture.put

describe("a number that a view's function passes as text", function()
  local store
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  for name, look_up in pairs {
    ["get with a list"] = function(view, id) return view:get("teams", { id, "size" }) end,
    first = function(view, id) return view:first("teams", id) end,
    last = function(view, id) return view:last("teams", id, "size") end,
  } do
    it("fails the row while the table has the number: " .. name, function()
      local teams = assert(store:kv("teams", { key_format = "tuple" }))
      local function size(row, view) return { size = look_up(view, row.team) } end
      local function build()
        local view = { from = "players", with = { "teams" }, on_error = "skip", map = size }
        fixture.build({ v = view }, "1")
        return fixture.failures "v"
      end
      put("players", { ana = { team = "7" }, bo = { team = 7 }, cy = { team = "8" } })
      assert.same({}, build())

      assert(teams:put({ 7, "size" }, "11") and teams:put({ "8", "size" }, "5"))
      local failures = build()
      assert.matches("tonumber", failures["row/ana"])
      assert.same({ bo = { size = 11 }, cy = { size = 5 } }, fixture.rows "v")

      assert(teams:delete { 7, "size" })
      assert.same({}, build())
    end)
  end
end)
