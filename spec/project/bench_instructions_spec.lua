local report = dofile "bench/instructions/report.lua"

describe("the report of make bench-instructions", function()
  local ROW = { name = "append", per = "record", beside = "write floor" }

  local function result(count, old_count)
    return { row = ROW, count = count, old_count = old_count, beside_count = 500,
      is_limited = true }
  end

  it("marks a count that has grown by more than 5%", function()
    assert.is_true(report.has_grown(result(1051, 1000)))
    assert.matches("1150 +1000 +%+15%.0%% +2%.3  write floor %(500%)  GROWN$",
      report.line(result(1150, 1000)))
  end)

  it("accepts less growth, and any decrease", function()
    assert.is_false(report.has_grown(result(1049, 1000)))
    assert.is_false(report.has_grown(result(500, 1000)))
  end)

  it("accepts a call that the release lacks", function()
    assert.is_false(report.has_grown(result(1000, nil)))
    assert.matches("1000 +%- +%- +2%.0", report.line(result(1000, nil)))
  end)

  it("accepts any growth on an interpreter without a limit", function()
    local doubled = result(2000, 1000)
    doubled.is_limited = false
    assert.is_false(report.has_grown(doubled))
  end)
end)
