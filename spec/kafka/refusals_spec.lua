-- What a store on a Kafka cluster refuses, and how it says so, against a real broker; spec/kafka/cluster starts one and runs this.
local contract = require "contract.store"
local sediment = require "sediment"
local real = require "kafka.real"
local support = require "support"

local raised = support.raised

describe("a store on a Kafka cluster refuses", function()
  local store, topic, name

  before_each(function()
    name = real.fresh "r"
    store = assert(sediment.open(real.PATH))
    topic = assert(store:topic(name, {}))
  end)
  after_each(function()
    store:close()
    support.cleanup()
  end)

  local function raises(expected, f)
    local message = raised(f)
    assert.equal("string", type(message))
    assert.matches("refusals_spec%.lua:%d+: ", message)
    assert.matches(expected, message, 1, true)
  end

  local function fails(expected, code, ...)
    local result, message, got = ...
    assert.same({ nil, code }, { result, got })
    assert.matches(expected, message, 1, true)
  end

  -- ------------------------------------------------------------------------------------------------------------- names with a zero byte

  it("a zero byte, where librdkafka would take it for the end", function()
    local HEADERS = { headers = { { "whole", "v" }, { "cut\0here", "v" } } }
    fails("headers: librdkafka does not support a name with a zero byte", "unsupported", topic:append("k", "v", HEADERS))
    fails("headers: librdkafka does not support a name with a zero byte",
      "unsupported", topic:append_batch { { key = "k", headers = HEADERS.headers } })
    fails("headers: librdkafka does not support a name with a zero byte", "unsupported", topic:append_async("k", "v", HEADERS):wait())
    assert.equal(0, topic:latest())
    raises("group: a name without NUL expected", function() store:consumer { group = "g\0x", topics = { name } } end)
    raises("topics: names without NUL expected", function() store:consumer { group = name, topics = { name .. "\0x" } } end)
    raises("bad argument #1 to 'group' (name: a string without NUL", function() store:group "g\0x" end)
    raises("bad argument #1 to 'delete_group' (name: a string without NUL", function() store:delete_group "g\0x" end)
    raises("(name: a string without NUL expected)", function() store:topic(name .. "\0x") end)
    raises("(name: a string without NUL expected)", function() store:table(name .. "\0x") end)
    raises("(name: a string without NUL expected)", function() store:delete_topic(name .. "\0x") end)
    raises("'client.id': a value without NUL expected", function() sediment.open(real.PATH, { options = { ["client.id"] = "a\0b" } }) end)
    raises("'client.id': the name has a NUL", function() sediment.open(real.PATH, { options = { ["client.id\0x"] = "a" } }) end)
    raises("'leader.replication.throttled.replicas': a value without NUL", function()
      topic:alter { ["leader.replication.throttled.replicas"] = "*\0x" }
    end)
  end)

  it("no zero byte in what is bytes", function()
    assert.equal(0, (topic:append("k\0x", "v\0y", { headers = { { "n", "v\0b" } } })))
    local _, key, value, _, headers = topic:records()()
    assert.same({ "k\0x", "v\0y", { { "n", "v\0b" } } }, { key, value, headers })
  end)

  -- -------------------------------------------------------------------------------------------------------------------------- messages

  it("says what is wrong in the words of a store in a folder, or what to do", function()
    fails("there is no topic 'none'; create it with store:topic(name, {})", "unknown_topic",
      store:topic "none")
    fails("there is no topic of that name", "unknown_topic", store:delete_topic "none")
    fails("there is no consumer group 'none'", "not_found", store:group "none")
    fails("there is no consumer group of that name", "not_found", store:delete_group "none")
    for _, f in ipairs { "latest", "earliest" } do
      fails(("topic '%s' has no partition 1; it has 1, counted from 0"):format(name), "unknown_partition", topic[f](topic, 1))
    end
    fails("there is no partition -1", "unknown_partition", topic:wait(0, 0, -1))
    fails(name .. "-0: offset 5 is outside the log", "offset_out_of_range", topic:delete_records(5))
    assert.matches(name .. "-0: offset 5 is outside the log", tostring(raised(function() topic:records { from = 5 }() end)), 1, true)
    fails("it is larger than the topic's max.message.bytes", "too_large", topic:append("k", ("v"):rep(3000000)))
    fails("message.timestamp.after.max.ms", "invalid_timestamp", topic:append("k", "v", { timestamp = os.time() * 1000 + 10 ^ 9 }))
    local consumer = assert(store:consumer { group = name, topics = { name } })
    fails("it has members; close them before deleting the group", "busy", store:delete_group(name))
    consumer:close()
    assert(store:topic(name, { cleanup_policy = "compact" }))
    contract.settle(store)
    fails("are deleted by tombstones only; add delete to the policy", "policy", topic:delete_records(0))
  end)

  it("options in the wrong place, and says where they belong", function()
    local function says(expected, options) raises(expected, function() sediment.open(real.PATH, options) end) end
    for _, option in ipairs { "linger_ms", "linger.ms" } do
      says(("unknown option '%s'; it is a librdkafka setting: options = { [\"linger.ms\"] = ... }"):format(option), { [option] = 5 })
    end
    says("options 'linger_ms': it is a librdkafka setting: options = { [\"linger.ms\"]", { options = { linger_ms = 5 } })
    says("unknown option 'retention_ms'; it is a topic config", { retention_ms = 5 })
    says("unknown option 'min_insync_replicas'; it is a topic config", { min_insync_replicas = 2 })
    says("unknown option 'replication'; it is a topic config", { replication = 2 })
    says("unknown option 'group_id'; cannot be changed, because", { group_id = "x" })
    says("options 'timeout_ms': it belongs next to options, not inside it", { options = { timeout_ms = 5000 } })
    says("unknown option 'bad'; there are atomic_tables, background, ", { bad = 1 })
    says("option 'bad': unknown librdkafka setting", { options = { bad = 1 } })
  end)

  it("TLS that a listener does not speak, and says which setting that is", function()
    local tls = { options = { ["security.protocol"] = "ssl" } }
    local nothing, message = sediment.open(real.PATH, tls)
    assert.is_nil(nothing)
    assert.matches("the listener may not use TLS: verify security.protocol", message, 1, true)
  end)
end)
