-- Client settings that cannot work are rejected by open, before any broker is contacted.
local sediment = require "sediment"
local support = require "support"

local available, kafka = pcall(require, "sediment.kafka.backend")

describe("opening a cluster", function()
  if not available then return it("needs librdkafka", function() pending(tostring(kafka)) end) end

  local PATH = "kafka://127.0.0.1:1"

  it("says where a broker config belongs", function()
    for name, advice in pairs { log_roll_ms = "'segment.ms'", num_partitions = "'partitions'",
      default_replication_factor = "on the brokers" } do
      assert.matches(advice, support.raised(kafka.check, PATH, { options = { [name] = 1 } }))
    end
  end)

  for _, case in ipairs {
    { "retries", 0 },
    { "message.send.max.retries", 0, "retries" },
    { "max.in.flight.requests.per.connection", 6, "max.in.flight" },
    { "queue.buffering.backpressure.threshold", 2 },
    { "queuing.strategy", "lifo" },
    { "max.poll.interval.ms", 1000 },
    { "fetch.max.bytes", 10 },
    { "partition.assignment.strategy", "range,cooperative-sticky" },
    { "acks", 1 },
  } do
    it(("rejects %s = %s"):format(case[1], case[2]), function()
      -- nginx uses `check` in init_by_lua* and `open_writer` in a worker.
      local function open_writer(path, options) return kafka.open(path, options, true) end
      for _, open in ipairs { sediment.open, kafka.check, open_writer } do
        local raised = support.raised(open, PATH, { options = { [case[1]] = case[2] } })
        assert.matches(case[3] or case[1], raised, 1, true)
      end
    end)
  end

  it("accepts a linger.ms above timeout_ms", function()
    local options = { timeout_ms = 1000, options = { ["linger.ms"] = 60000 } }
    assert.has_no.errors(function() kafka.check(PATH, options) end)
  end)

  it("ignores producer settings if the store is read-only", function()
    local options = { readonly = true, options = { retries = 0 } }
    assert.has_no.errors(function() kafka.check(PATH, options) end)
  end)
end)
