-- on_batch on a cluster.
local Scheduler = require "sediment.scheduler"
local real = require "kafka.real"
local support = require "support"

local PATIENCE_MS = 60000

describe("a job with on_batch on a cluster", function()
  local input, store, name, job, is_down, sent

  before_each(function()
    input, store, name = real.topic_of { partitions = 2 }
    is_down, sent = true, { [0] = {}, {} }
    function Scheduler.blocking.host.log() end
    for n = 1, 10 do assert(input:append(nil, tostring(n), { partition = n % 2 })) end
  end)
  after_each(function()
    job:close()
    Scheduler.blocking.host.log = nil
    real.close_all()
    support.cleanup()
  end)

  local function on_batch(records)
    if is_down then return nil, "the sink is down" end
    for _, record in ipairs(records) do table.insert(sent[record.partition], record.value) end
  end

  local function start()
    job = assert(store:job {
      group = name, topics = { name }, batch = { max = 3 }, on_batch = on_batch,
    })
  end

  local function await_outage()
    assert(real.await(60, function() return job:run(50) and job:stats().state == "retrying" end))
    assert.matches("the sink is down", job:stats().error)
  end

  local function finish()
    is_down = false
    assert(real.await(60, function() return job:wait(PATIENCE_MS) end))
    return table.concat(sent[0], " ") .. ", " .. table.concat(sent[1], " ")
  end

  it("sends each partition in order after an outage", function()
    start()
    await_outage()
    assert.equal("2 4 6 8 10, 1 3 5 7 9", finish())
    local offsets = assert(store:group(name)).offsets[name]
    assert.same({ 5, 5 }, { offsets[0].offset, offsets[1].offset })
  end)

  it("waits for room in the queue of another producer", function()
    local settings = { ["queue.buffering.max.messages"] = "2" }
    local out = real.topic_of({}, { options = settings, timeout_ms = PATIENCE_MS })
    job = assert(store:job { group = name, topics = { name }, on_batch = function(records)
      for _, record in ipairs(records) do out:append_async(nil, record.value) end
    end })
    finish()
    assert.equal(10, out:latest())
  end)

  it("reports what was deleted during an outage, after a restart", function()
    start()
    await_outage()
    assert(job:close())
    for p = 0, 1 do assert(input:delete_records(3, p)) end
    start()
    assert.equal("8 10, 7 9", finish())
    local warnings = table.concat(job:stats().warnings, "\n")
    for p = 0, 1 do assert.matches(p .. ": offsets 0 to 2 were deleted", warnings) end
  end)
end)
