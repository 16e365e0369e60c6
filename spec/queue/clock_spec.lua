local fixture = require "queue.fixture"
local support = require "support"
local waits = require "sediment.local.waits"

local add, counts, drain, open = fixture.add, fixture.counts, fixture.drain, fixture.open
local pass, take, values = fixture.pass, fixture.take, fixture.values
local MINUTE, HOUR, DAY = 60000, 3600000, 86400000

for _, step in ipairs { 5 * MINUTE, 365 * DAY } do
  describe(("a queue whose clock was %d ms ahead"):format(step), function()
    local store, queue

    before_each(function()
      store = fixture.begin { partitions = 2 }
      queue = open { backoff_ms = "2m" }
    end)
    after_each(fixture.cleanup)

    it("ends a lease on time, and lets its worker finish the task until then", function()
      add "a b"
      pass(step)
      local first, second = take(queue), take(queue)
      pass(10000 - step)
      assert.equal("", drain(queue))
      assert(queue:extend(first, "1h") and queue:ack(first))
      pass(20000)
      assert.equal(values(second), drain(queue))
      assert.equal("fenced", (select(3, queue:ack(second))))
    end)

    it("ends a back-off on time, in a worker that was started later", function()
      add "a"
      pass(step)
      assert(queue:retry(take(queue)) and queue:close())
      pass(MINUTE - step)
      queue = open()
      assert.equal("", drain(queue))
      pass(MINUTE)
      assert.equal("a", drain(queue))
      assert.matches("the clock has stepped back", fixture.log())
    end)

    it("ends a back-off on time if the clock has stepped while its commit was waiting", function()
      add "a"
      pass(step)
      local task, flush_journal = take(queue), waits.flush_journal
      -- Any import empties the journal, so the next commit waits for a flush.
      store:import("other", support.foreign())
      finally(function() waits.flush_journal = flush_journal end)
      function waits.flush_journal(...)
        waits.flush_journal = flush_journal
        pass(-step)
        return flush_journal(...)
      end
      assert(queue:retry(task))
      assert.equal(flush_journal, waits.flush_journal)
      assert.equal("", drain(queue))
      pass(2 * MINUTE)
      assert.equal("a", drain(queue))
    end)

    it("keeps the length of a retry's delay, whenever it was granted", function()
      add "a"
      assert(queue:retry(take(queue), { delay = 2 * step + DAY .. "ms" }))
      add "b"
      pass(step)
      assert(queue:retry(take(queue), { delay = "3m" }))
      pass(MINUTE - step)
      assert.equal("", drain(queue))
      pass(3 * MINUTE - 1)
      assert.equal("", drain(queue))
      pass(1)
      assert.equal("b", drain(queue))
      pass(2 * step + DAY - 4 * MINUTE - 1)
      assert.equal("", drain(queue))
      pass(1)
      assert.equal("a", drain(queue))
    end)

    it("keeps the length of an append's delay, whenever it was granted", function()
      add("a", { delay = step + DAY .. "ms" })
      pass(step)
      add("b", { delay = "1m" })
      assert.equal("", drain(queue))
      pass(-step)
      assert.equal("", drain(queue))
      pass(MINUTE - 1)
      assert.equal("", drain(queue))
      pass(1)
      assert.equal("b", drain(queue))
      pass(step + DAY - MINUTE - 1)
      assert.equal("", drain(queue))
      pass(1)
      assert.equal("a", drain(queue))
    end)

    it("corrects more tasks than one transaction moves", function()
      queue = open { max_pending = 1200 }
      local value = ("v"):rep(2000)
      for i = 1, 1100 do assert(fixture.topic:append(i, value)) end
      pass(step)
      for _ = 1, 1100 do assert(take(queue)) end
      pass(MINUTE - step)
      drain(queue, 100)
      assert.equal("", counts(queue))
    end)

    it("corrects a state that has only the counts of release 0.4.0", function()
      add "a"
      pass(step)
      assert(queue:retry(take(queue)))
      pass(-step)
      local state = assert(store:table("t.g.state", { shared = true }))
      assert(state:put("n", state:get "n":match(("%d+ "):rep(6) .. "%d+")))
      assert.equal("", drain(queue))
      pass(2 * MINUTE)
      assert.equal("a", drain(queue))
    end)
  end)
end

describe("a queue's delayed record", function()
  before_each(function() fixture.begin() end)
  after_each(fixture.cleanup)

  it("is due after its delay if it is first read after the clock was corrected", function()
    local queue = open()
    pass(365 * DAY)
    add("a", { delay = "1h" })
    pass(-365 * DAY)
    assert.equal("", drain(queue))
    pass(HOUR)
    assert.equal("a", drain(queue))
  end)

  for _, step in ipairs { HOUR, 365 * DAY } do
    it(("is not due early after the clock was %d ms behind"):format(step), function()
      local queue = open()
      add "a"
      assert(queue:retry(take(queue), { delay = "1d" }))
      add("b", { delay = "1d" })
      assert.equal("", drain(queue))
      add("c", { delay = "1d" })
      pass(-step)
      assert.equal("", drain(queue))
      pass(step + DAY - 1)
      assert.equal("", drain(queue))
      pass(1)
      assert.equal("a b c", drain(queue))
    end)
  end

  it("is not due early for a timestamp that the program has put in the future", function()
    local queue = open()
    add("a", { delay = "2h", timestamp = support.now + HOUR })
    assert.equal("", drain(queue))
    pass(2 * HOUR - 1)
    assert.equal("", drain(queue))
    pass(1)
    assert.equal("a", drain(queue))
  end)
end)
