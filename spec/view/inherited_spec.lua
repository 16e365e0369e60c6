-- A map of a map fails only for the keys that fail there.
local fixture = require "view.fixture"

local get, put, raises = fixture.get, fixture.put, fixture.raises

local function card(user) return user.n + 0 end
local function typo(user) return user.m + 0 end
local function double(n) return 2 * n end

local function map(from, f) return { from = from, map = f } end

-- Returns the job's error. `wait` can leave records unread that it has applied, and the next start
-- would take those for changes, so this also reads them.
local function drain(views, schema, group)
  local job = assert(fixture.store:job(fixture.script(views, schema, group)))
  local _, message = job:wait(60000)
  while job:stats().lag > 0 do assert(job:run(0)) end
  assert(job:close())
  return message
end

-- Each runs the views, and returns the error of the last job.
local LAYOUTS = {
  ["in one job"] = function(f, schema)
    local views = { cards = map("users", f), twice = map("cards", double) }
    views.last = map("twice", double)
    return drain(views, schema)
  end,
  ["in another job"] = function(f, schema)
    drain({ cards = map("users", f) }, schema)
    local views = { twice = map("cards", double), last = map("twice", double) }
    return drain(views, 1, "second")
  end,
}

local function put_many(count, row)
  local rows = {}
  for i = 1, count do rows["k" .. i] = row end
  put("users", rows)
end

for layout, run in pairs(LAYOUTS) do
  describe("a map of a map " .. layout, function()
    before_each(function()
      fixture.begin()
      put("users", { ana = { n = 1 }, bo = { n = 2 } })
      assert.is_nil(run(card, 1))
    end)
    after_each(fixture.cleanup)

    it("raises for a failing key, and stays current for the others", function()
      put("users", { ana = { n = 3 }, bo = {}, cy = {} })
      assert.matches("view cards fails on row 'bo'", run(card, 1))
      for name, factor in pairs { twice = 2, last = 4 } do
        raises("view cards fails on row 'bo'", get, name, "bo")
        raises("view cards fails on row 'cy'", get, name, "cy")
        raises("row 'bo'", fixture.call, name, "count")
        assert.same({ true, 3 * factor }, { fixture.is_ready(name), get(name, "ana") })
        assert.equal("ana", fixture.consumed_keys(name))
      end
      put("users", { bo = { n = 2 }, cy = false })
      assert.is_nil(run(card, 1))
      assert.same({ ana = 12, bo = 8 }, fixture.rows "last")
    end)

    it("raises after a typo, which writes nothing, like its rollback", function()
      assert.matches("view cards fails on row 'ana'", run(typo, 2))
      raises("view cards fails on row 'bo'", get, "last", "bo")
      assert.is_nil(run(card, 1))
      assert.same({ ana = 4, bo = 8 }, fixture.rows "last")
      assert.equal(2, fixture.store:topic "last":latest())
    end)

    it("raises for every key while more than 1,000 rows fail", function()
      put_many(1001, {})
      assert.matches("view cards fails", run(card, 1))
      assert.same({ 1, false }, { get("cards", "ana"), fixture.is_ready "twice" })
      for _, name in ipairs { "twice", "last" } do raises("view cards fails", get, name, "ana") end

      put("users", { k1 = { n = 5 } })
      assert.matches("view cards fails", run(card, 1))
      assert.same({ 4, 20 }, { get("last", "ana"), get("last", "k1") })
      raises("view cards fails on row 'k999'", get, "last", "k999")

      put_many(1001, false)
      assert.is_nil(run(card, 1))
      assert.same({ ana = 4, bo = 8 }, fixture.rows "last")
    end)

    it("is readable after the rollback of a typo in more than 1,000 rows", function()
      put_many(1001, { n = 1 })
      assert.is_nil(run(card, 1))
      assert.matches("view cards fails", run(typo, 2))
      raises("view cards fails", get, "last", "k7")
      assert.is_nil(run(card, 1))
      assert.equal(1003, fixture.call("last", "count"))
      assert.equal(1003, fixture.store:topic "last":latest())
    end)
  end)
end
