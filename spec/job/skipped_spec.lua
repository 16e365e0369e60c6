-- On a cluster, each look at a log start is a request, and each transaction leaves a gap.
local SkippedRecords = require "sediment.job.input.skipped_records"

describe("the check for skipped records", function()
  it("asks for a partition's log start once for each read", function()
    local start, requests, warnings, log, source = 0, 0, {}, {}, { buffer = {} }
    function log.earliest()
      requests = requests + 1
      return start
    end
    function source.log() return log, 0 end
    function source.buffer.offset(_, i) return start + 2 * i end
    local positions = {}
    function positions.committed() return 0 end
    function positions.needs_each_record() return false end
    local skipped, spans = SkippedRecords.new {
      script = {}, source = source, positions = positions,
      notify = function(message) table.insert(warnings, message) end,
    }, {}
    for i = 1, 5 do spans[i] = { topic = "t", partition = 0, first = i, last = i } end
    skipped:check_read(spans)
    assert.same({ 1, {} }, { requests, warnings })
    start = 20
    skipped:check_read(spans)
    assert.same({ 2, 1 }, { requests, #warnings })
    assert.matches("^t%-0: offsets 11 to 19 were deleted", warnings[1])
  end)
end)
