-- A fold gets a new copy of its value, whatever the value's size.
local fixture = require "job.fixture"

describe("a large value of a window", function()
  after_each(fixture.cleanup)

  --- Calls `handle(window, record)` for `count` records of one window. Returns its final sum.
  local function sum_after(count, handle)
    local _, input = fixture.begin()
    for n = 1, count do assert(input:append("k", n, { timestamp = 100000 + n })) end
    assert(input:append("end", "0", { timestamp = 900000 }))
    local window, sum
    local function close(_, value) sum = value.sum end
    assert(fixture.drain(fixture.script {
      dead_letter = "dead",
      init = function(_, store)
        window = assert(store:window("w", { size_ms = 100000, grace_ms = 0, on_close = close }))
      end,
      on_record = function(record)
        if record.key == "end" then return window:add("end", record, function() return 0 end) end
        handle(window, record)
      end,
    }))
    return sum
  end

  local function increment(value)
    value = value or { padding = ("x"):rep(100000), sum = 0 }
    value.sum = value.sum + 1
    return value
  end

  it("that a fold has kept is changed neither by later folds nor by a failure", function()
    local kept = {}
    assert.equal(5, sum_after(6, function(window, record)
      window:add("k", record, function(value)
        value = increment(value)
        if #kept > 0 or record.value == "4" then kept[#kept + 1] = value end
        return value
      end)
      if record.value == "4" then error "failed" end
    end))
    assert.same({ 4, 4, 5 }, { kept[1].sum, kept[2].sum, kept[3].sum })
  end)

  it("is not buffered once for each of a record's many folds", function()
    assert.equal(400, sum_after(2, function(window, record)
      for _ = 1, 200 do window:add("k", record, increment) end
    end))
  end)
end)
