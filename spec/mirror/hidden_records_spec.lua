-- When a mirror warns that an open transaction hides records. spec/kafka has the same on a broker.
local HiddenRecords = require "sediment.mirror.source.hidden_records"

describe("the records behind an open transaction", function()
  local hidden, requests

  before_each(function() hidden, requests = HiddenRecords.new "t", 0 end)

  local function poll(now_ms, readable_ends, log_ends)
    hidden:update(now_ms, readable_ends, function()
      requests = requests + 1
      return log_ends
    end)
    return hidden:warning()
  end

  it("are reported after 10 seconds, until the readable end moves", function()
    assert.is_nil(poll(0, { 3, 5 }, { 3, 6 }))
    assert.is_nil(poll(9999, { 4, 5 }, { 4, 7 }))
    local warning = poll(10000, { 5, 5 }, { 5, 8 })
    assert.matches("open transaction.* t%-1 from offset 5", warning)
    assert.not_matches("t%-0", warning)
    assert.equal(warning, poll(20000, { 6, 5 }, { 7, 9 }))
    assert.is_nil(poll(20001, { 6, 8 }, { 7, 9 }))
  end)

  it("do not count the time for which a partition was idle", function()
    assert.is_nil(poll(0, { 5 }, { 5 }))
    assert.is_nil(poll(60000, { 5 }, { 6 }))
    assert.is_nil(poll(69000, { 5 }, { 6 }))
  end)

  it("are not reported while transactions keep ending", function()
    for s = 0, 60 do
      local readable = math.floor(s / 9)
      assert.is_nil(poll(1000 * s, { readable }, { readable + 2 }))
    end
  end)

  it("are forgotten if the log end falls back, or their partition is gone", function()
    poll(0, { 5, 5 }, { 6, 6 })
    assert.is_nil(poll(10000, { 5 }, { 5 }))
  end)

  it("have one short warning, however many partitions there are", function()
    local readable_ends, log_ends = {}, {}
    for i = 1, 100 do readable_ends[i], log_ends[i] = 0, 1 end
    poll(0, readable_ends, log_ends)
    assert.matches("t%-0 from offset 0.* 99 more partitions", poll(60000, readable_ends, log_ends))
  end)

  it("cost an idle mirror one request for every four polls at most", function()
    for i = 0, 39 do poll(270 * i, { 5 }, { 5 }) end
    assert.equal(10, requests)
  end)
end)
