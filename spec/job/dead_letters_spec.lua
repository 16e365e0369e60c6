-- An operator clears the dead letters of a running job by deleting their topic.
local fixture = require "job.fixture"

for _, exactly_once in ipairs { true, false } do
  describe(("a job with exactly_once = %s"):format(exactly_once), function()
    local store, input, job

    local function on_record(record)
      if record.key == "clear" then return assert(store:delete_topic "bad") end
      error "bad record"
    end

    before_each(function()
      store, input = fixture.begin()
      job = assert(store:job(fixture.script {
        exactly_once = exactly_once, dead_letter = "bad", on_record = on_record,
        topics = { "t", bad = { retention_ms = 123456789 } },
      }))
      assert(input:append("a", "1") and job:wait(60000))
    end)
    after_each(fixture.cleanup)

    local function expect_next_letter()
      assert(input:append("b", "2"))
      assert(job:wait(60000))
      assert(job:close())
      assert.same({ b = "2" }, fixture.contents "bad")
      assert.matches("^[^\n]*sets records aside[^\n]*\n$", fixture.log)
    end

    it("creates a deleted dead-letter topic again, as its script defines it", function()
      assert(store:delete_topic "bad")
      expect_next_letter()
      assert.equal(123456789, store:topic("bad"):config()["retention.ms"])
    end)

    it("writes to a recreated one, and keeps its configs", function()
      assert(store:delete_topic "bad" and store:topic("bad", { retention_ms = -1 }))
      expect_next_letter()
      assert.equal(-1, store:topic("bad"):config()["retention.ms"])
    end)

    it("commits after the topic of an uncommitted letter was deleted", function()
      assert(input:append_batch { { key = "b", value = "2" }, { key = "clear" } })
      assert(job:wait(60000))
      expect_next_letter()
    end)
  end)
end

describe("a job with a window", function()
  after_each(fixture.cleanup)

  it("commits after the topic of an uncommitted late record was deleted", function()
    local store, input = fixture.begin()
    assert(input:append("undated", "1", { timestamp = -1 }))
    local window
    assert(fixture.drain(fixture.script {
      init = function(_, own)
        window = assert(own:window("w", { size_ms = "1m", grace_ms = 0, on_close = error }))
      end,
      on_record = function(record)
        window:add(record.key, record, error)
        assert(store:delete_topic "w.late")
      end,
    }))
    assert.same({ undated = "1" }, fixture.contents "w.late")
  end)
end)
