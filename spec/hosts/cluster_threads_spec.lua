-- Which thread gets a request to a cluster. The threads are fakes that never answer about a topic
-- whose name starts with "offline", nor anything that is queued behind such a request.
describe("the threads of a cluster's store", function()
  local now, threads, tickets, agents

  before_each(function()
    now, threads, tickets = 0, {}, {}
    package.loaded["sediment.kafka.core"] = {
      monotonic_ms = function() return now end,
      agent = function()
        threads[#threads + 1] = { load = 0 }
        return threads[#threads]
      end,
      load = function(thread) return thread.load end,
      ask = function(thread, _, _, topic)
        local waits = thread.load > 0 or tostring(topic):find "^offline" ~= nil
        if waits then thread.load = thread.load + 1 end
        local ticket = { waits = waits }
        if waits then tickets[#tickets + 1] = ticket end
        return ticket
      end,
      answered = function(ticket) return not ticket.waits end,
      answer = function() return true, "answer" end,
    }
    package.loaded["sediment.kafka.threaded.agents"] = nil
    package.loaded["sediment.kafka.threaded.stalls"] = nil
    local scheduler = {
      poller = { open = function() end },
      can_yield = function() return true end,
      await = function() coroutine.yield "waits" end,
    }
    agents = require("sediment.kafka.threaded.agents").new(scheduler, "path", {}, 30000)
  end)

  local function request(topic)
    return coroutine.wrap(function() return agents:ask_for_table("log_request", topic) end)()
  end

  it("serve other tables while one waits for its partition", function()
    for _ = 1, 100 do
      assert.equal("waits", request "offline")
      now = now + 100
    end
    assert.equal("answer", request "online")
    assert.equal("answer", coroutine.wrap(function() return agents:ask "topics" end)())
    assert.equal(5, #threads)
  end)

  it("use a thread again once its table has recovered", function()
    assert.equal("waits", request "offline")
    now = now + 5000
    threads[1].load = 0
    assert.equal("answer", request "online")
    assert.equal(1, #threads)
  end)

  it("share a table's requests again once its thread answers, even with a backlog", function()
    local waiting = {}
    for i = 1, 40 do
      waiting[i] = coroutine.wrap(function() return agents:ask_for_table("", "offline") end)
      waiting[i]()
      now = now + 1000
    end
    assert.equal(1, #threads)
    tickets[20].waits = false
    assert.equal("answer", waiting[20]())
    assert.equal("waits", request "offline")
    assert.equal(2, #threads)
  end)

  it("are bounded if every table waits", function()
    for i = 1, 40 do
      assert.equal("waits", request("offline" .. i))
      now = now + 500
    end
    assert.equal(8, #threads)
  end)
end)
