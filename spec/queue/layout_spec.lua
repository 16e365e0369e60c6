-- The texts of a queue's state, which are built without string.format where that is slow.
local core = require "sediment.core"
local layout = require "sediment.queue.state.layout"
local position = require "sediment.topic.position"

describe("core.format", function()
  it("returns the same as string.format", function()
    local numbers = { 0, 9, 10, -1, -12345, 255.0, 1700000000000, 2 ^ 53, -2 ^ 63 }
    numbers[#numbers + 1] = rawget(math, "maxinteger")
    for _, n in ipairs(numbers) do
      for _, text in ipairs { "", "a\0b", ("x"):rep(20000) } do
        local pattern = "%d.%013d %s/%x%02d!"
        assert.equal(pattern:format(n, n, text, n, n), core.format(pattern, n, n, text, n, n))
      end
    end
  end)

  it("rejects other conversions and missing arguments", function()
    for _, pattern in ipairs { "%", "%0", "%f", "%5d", "%0100d", "%02s", "%02x", "%d%d" } do
      assert.error_matches(function() core.format(pattern, 1) end, "bad argument")
    end
  end)
end)

describe("a record without headers", function()
  it("keeps its digest, and its fields in a task", function()
    for _, record in ipairs { {}, { key = "" }, { value = "%s\0" }, { key = "k", value = "v" } } do
      record.topic, record.partition, record.offset, record.timestamp = "t", 3, 2 ^ 40, -1
      assert.equal(core.digest("", { record }, true), position.digest(record))
      local text = layout.encode_task({ record }, 5)
      assert.same({ record }, layout.decode_task(text, "t"))
      assert.same({ 3, 2 ^ 40 }, { layout.first_position(text) })
    end
  end)
end)
