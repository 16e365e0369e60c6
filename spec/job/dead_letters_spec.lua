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
      }))
      assert(input:append("a", "1") and job:wait(60000))
    end)
    after_each(fixture.cleanup)

    local function expect_next_letter()
      assert(input:append("b", "2"))
      assert(job:wait(60000))
      assert(job:close())
      assert.same({ b = "2" }, fixture.contents "bad")
      assert.equal("", fixture.log)
    end

    it("creates a deleted dead-letter topic again", function()
      assert(store:delete_topic "bad")
      expect_next_letter()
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
