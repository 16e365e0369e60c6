-- Memos that are corrupt, or that the ledger cannot read by itself.
local fixture = require "view.fixture"

local build, put, rows = fixture.build, fixture.put, fixture.rows

local function emit(row, view) view:emit(row[1], row[2]) end

describe("a memo", function()
  before_each(fixture.begin)
  after_each(fixture.cleanup)

  local HUGE = ("9"):rep(20)
  local CORRUPTIONS = {
    ra = { "x", "1 2 x", "1 -1 x", "z 1 x", "1 1 x1", HUGE .. " 1 x", "1 " .. HUGE .. " x" },
    gx = { "", "1 0", "-1 0 1", HUGE .. " 0 1", "1 " .. HUGE .. " 1", "1 0 " .. HUGE .. HUGE },
  }
  for key, texts in pairs(CORRUPTIONS) do
    it("reports corrupt " .. (key == "ra" and "facts" or "totals"), function()
      local script = fixture.script({ v = { from = "rows", sum = emit } }, 1)
      put("rows", { a = { "x", 1 } })
      assert(fixture.drain(script))
      put("rows", { a = { "x", 2 } })
      for _, text in ipairs(texts) do
        assert(fixture.store:kv("v.memo"):put(key, text))
        fixture.fails("corrupt", "memo of .* is corrupt; from = .earliest", script)
      end
      assert.same({ x = { count = 1, sum = 1 } }, rows "v")
    end)
  end

  -- The ledger leaves a key with a deadline to the table's general path, as it does a stale file.
  it("is read by the table's general path if necessary", function()
    local reduced = {}
    local function reduce(all, key)
      reduced[key] = true
      return all
    end
    local views = { v = { from = "rows", collect = emit, reduce = reduce } }
    put("rows", { same = { "w", 1 }, changed = { "x", 2 }, moved = { "x", 3 }, gone = { "y", 4 } })
    build(views, 1)
    local memo = assert(fixture.store:kv "v.memo")
    for key, text in memo:range() do
      if key:find "^[rm]" and key ~= "rchanged" then assert(memo:put(key, text, { ttl = "1d" })) end
    end
    for key in pairs(reduced) do reduced[key] = nil end
    put("rows", { same = { "w", 1, 0 }, changed = { "x", 5 }, moved = { "z", 3 }, gone = false })
    build(views, 1)
    assert.same({ w = { 1 }, x = { 5 }, z = { 3 } }, rows "v")
    assert.same({ x = true, z = true }, reduced)
  end)
end)
