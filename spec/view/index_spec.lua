-- The order of an index, and keys with large integers.
local Random = require "lifecycle.random"
local fixture = require "view.fixture"

local TUPLES = { format = "json", key_format = "tuple" }
local TEAMS = { "", "r", "r\0", "r\1\"\\", "red", "redder", "\255" } -- in order

local store

local function in_pages(index, range)
  local found = {}
  range.limit = 7
  repeat
    local before = #found
    for key, id in index:range(range) do
      found[#found + 1], range.after = id, key
      assert(index:get(key) == id)
    end
  until #found == before
  return table.concat(found, " ")
end

local function is_before(a, b)
  if a.team ~= b.team then return a.team < b.team end
  if a.points ~= b.points then return a.points < b.points end
  return a.id < b.id
end

describe("an index", function()
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  it("returns the ranges of a sorted list", function()
    local random, list, players = Random.new(1), {}, {}
    local function points() return random:int(-9, 9) / 2 end
    for i = 1, 200 do
      list[i] = { team = random:int(1, #TEAMS), points = points(), id = ("p%03d"):format(i) }
      players[list[i].id] = list[i]
    end
    table.sort(list, is_before)
    fixture.put("players", players)
    fixture.build { ranking = { from = "players", index = function(player, view)
      view:emit(TEAMS[player.team], player.points, view.key)
    end } }
    local ranking = assert(store:kv("ranking", TUPLES))
    for _ = 1, 100 do
      local team, low, high = random:int(1, #TEAMS), points(), points()
      local range, expected = { reverse = random:chance(0.5) }, {}
      if random:chance(0.5) then
        range.prefix, low, high = { TEAMS[team] }, -math.huge, math.huge
      else
        range.from, range.to = { TEAMS[team], low }, { TEAMS[team], high }
      end
      for _, player in ipairs(list) do
        if player.team == team and player.points >= low and player.points < high then
          table.insert(expected, range.reverse and 1 or #expected + 1, player.id)
        end
      end
      assert.equal(table.concat(expected, " "), in_pages(ranking, range))
    end
  end)

  it("keeps 64-bit ids exact, and a key that `..` has rounded fails its row", function()
    local IDS = {
      "-9223372036854775808", "7", "123456789012345", "9007199254740991", "9007199254740992",
      "9007199254740993", "9223372036854775807", "18446744073709551615",
    }
    local users, owners, expected = assert(store:kv "users"), assert(store:kv "owners"), {}
    for i, id in ipairs(IDS) do
      assert(users:put("w/" .. id, i) and owners:put(i, '{"id":' .. id .. "}"))
      expected[i] = ('[%s,"%d"]=%d'):format(id, i, i)
    end
    local function join(owner, view) return view:get("users", "w/" .. owner.id) or 0 end
    local stats = fixture.build {
      by_id = { from = "owners", with = { "users" }, index = function(owner, view)
        view:emit(owner.id, view:get("users", "w/", owner.id) or 0)
      end },
      joined = { from = "owners", with = { "users" }, on_error = "skip", map = join },
    }
    local found, count = {}, 0
    for key, n in assert(store:kv("by_id", TUPLES)):range() do
      found[#found + 1] = ("%s=%d"):format(key, n)
    end
    assert.same(expected, found)
    for key, n in pairs(fixture.rows "joined") do
      assert.equal(tonumber(key), n)
      count = count + 1
    end
    assert.equal(#IDS, count + stats.failing_rows)
  end)
end)
