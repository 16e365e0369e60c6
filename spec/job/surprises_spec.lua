-- What a job reports although it continues.
local fixture = require "job.fixture"
local support = require "support"

local drain = fixture.drain

local input

local function plain(fields)
  fields.group, fields.topics = "g", { "t" }
  return fields
end

describe("a job", function()
  before_each(function() input = select(2, fixture.begin()) end)
  after_each(fixture.cleanup)

  for _, rebuild in ipairs { false, true } do
    it("without state reports compacted records unless rebuild is " .. tostring(rebuild), function()
      local script = plain { rebuild = rebuild, on_record = function() end }
      assert(input:alter { cleanup_policy = "compact" })
      assert(input:append("a", "1") and drain(script))
      assert(input:append("a", "2") and input:append("a", "3"))
      support.purge(input)
      assert.equal(1, drain(script).records)
      assert.equal(not rebuild, fixture.log:find "compaction has removed records" ~= nil)
    end)
  end

  it("without state reports compacted records at the start of an added partition", function()
    local script = plain { rebuild = false, on_record = function() end }
    assert(input:alter { cleanup_policy = "compact" } and drain(script))
    assert(input:alter { partitions = 2 })
    for value = 1, 2 do assert(input:append("a", value, { partition = 1 })) end
    assert(input:roll(1) and input:compact { force = true })
    assert.equal(1, drain(script).records)
    assert.matches("compaction has removed records", fixture.log)
  end)

  it("closes no hourly window for one record that is 40 minutes ahead", function()
    local sums = {}
    local function visit(minute)
      assert(input:append("k", "", { timestamp = 1500001200000 + minute * 60000 }))
    end
    for minute = 0, 59 do
      visit(minute)
      if minute == 25 then visit(65) end
    end
    visit(180)
    local function close(_, n) sums[#sums + 1] = n end
    assert(drain(plain {
      windows = { open = { size_ms = "1h", grace_ms = 0, on_close = close } },
      on_record = function(r, db) db.open:add("k", r, function(n) return (n or 0) + 1 end) end,
    }))
    assert.same({ 60, 1 }, sums)
  end)
end)
