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
    local skipped, spans = SkippedRecords.new {
      script = {}, source = source, positions = { committed = function() return 0 end },
      notify = function(message) table.insert(warnings, message) end,
    }, {}
    for i = 1, 5 do spans[i] = { topic = "t", partition = 0, first = i, last = i } end
    skipped:check_read(spans)
    assert.same({ 1, {} }, { requests, warnings })
    start = 20
    skipped:check_read(spans)
    assert.same({ 2, { SkippedRecords.DELETED:format("t", 0, 11, 19) } }, { requests, warnings })
  end)
end)
