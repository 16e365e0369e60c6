-- A nil step of incr is usually a field that the record lacks.
local deferred = require "sediment.table.kv.before_fork"
local fixture = require "job.fixture"
local sediment = require "sediment"
local support = require "support"

local NIL_STEP = "to 'incr' %(step: number expected, got nil; pass 1"

local CALLS = {
  ["on a table"] = function(_, sums, ...) return assert(sums:incr(...)) end,
  ["in a transaction"] = function(store, sums, ...)
    local arguments, count = { ... }, select("#", ...)
    local unpack = rawget(table, "unpack") or rawget(_G, "unpack")
    return select(2, assert(store:transaction(function(tx)
      tx:get(sums, arguments[1]) -- The short path needs a table that the run has used.
      return tx:incr(sums, unpack(arguments, 1, count))
    end)))
  end,
}

local function check_steps(incr, store, sums)
  assert(sums:put("7", 0))
  assert.error_matches(function() incr(store, sums, "7", nil) end, NIL_STEP)
  assert.error_matches(function() incr(store, sums, "7", nil, { init = 0 }) end, NIL_STEP)
  assert.equal(1, incr(store, sums, "7"))
  assert.equal(3, incr(store, sums, "7", 2))
end

for where, incr in pairs(CALLS) do
  describe("incr " .. where .. " rejects a nil step, and adds 1 without a step,", function()
    after_each(fixture.cleanup)

    for kind, open in pairs {
      ["in a kv"] = function(store) return store:kv "t" end,
      ["in memory"] = function(store) return store:table "t" end,
      ["with a key format"] = function(store) return store:kv("t", { key_format = "int32" }) end,
      ["after a fork"] = function(store)
        local scheduler = { host = {}, check_forked = function() end }
        return deferred.new("t", scheduler, function() return store:kv "t" end, {})
      end,
    } do
      it(kind, function()
        local store = assert(sediment.open(support.path(), { background = false }))
        finally(function() store:close() end)
        assert(store:kv "t")
        check_steps(incr, store, assert(open(store)))
      end)
    end

    it("in a job, where the record becomes a dead letter", function()
      local _, input = fixture.begin()
      assert(input:append("k", "checks") and input:append("k", "fails"))
      local own
      local stats = assert(fixture.drain {
        group = "g", topics = { "t" }, tables = { sums = {} }, dead_letter = "bad",
        init = function(_, given) own = given end,
        on_record = function(record, db)
          if record.value == "fails" then return incr(own, db.sums, "7", nil) end
          check_steps(incr, own, db.sums)
        end,
      })
      assert.same({ 1, { ["7"] = "3" } }, { stats.dead_letters, fixture.contents "sums" })
    end)
  end)
end
