-- Arguments as they come from a URL, a command line or another Kafka client.
local contract = require "contract.store"
local support = require "support"

local function filled()
  local topic, store, name = contract.topic()
  for i = 0, 3 do topic:append("k" .. i, "v") end
  return topic, store, name
end

it("takes positions as strings", function()
  local topic = filled()
  local function read(options) return support.words(topic:records(options)) end
  assert.equal("k1=v k2=v", read { from = "1", to = " 3 ", partition = "0" })
  assert.equal("k0=v", read { from = "Beginning", to = 1, isolation = "READ_COMMITTED" })
  assert.equal("", read { from = "end" })
  assert.equal(4, topic:wait("3", 0, "0"))
  assert.equal(4, topic:flush "0")
  for _, bad in ipairs { "", " ", "1.5", "0x1", "1 2", "1\0", "9007199254740993" } do
    assert.matches("from: ", support.raised(read, { from = bad }))
    assert.matches("to: ", support.raised(read, { to = bad }))
  end
end)

it("takes a consumer's positions as strings", function()
  local _, store, name = filled()
  local consumer = assert(store:consumer { topics = { name }, auto_offset_reset = "LATEST" })
  for to, offset in pairs { ["2"] = 2, beginning = 0, End = 4 } do
    assert(consumer:seek(name, "0", to))
    assert.equal(offset, consumer:position(name, "0"))
  end
  consumer:close()
end)

it("takes configs as they are typed", function()
  local topic = contract.topic { retention_ms = "1 Week", retention_bytes = "1Gi",
    cleanup_policy = "[Compact, delete]" }
  local config = topic:config()
  assert.same({ 604800000, 2 ^ 30, "compact,delete" },
    { config["retention.ms"], config["retention.bytes"], config["cleanup.policy"] })
end)

it("takes headers by name and sorts them", function()
  local topic = contract.topic()
  local headers = { trace = "abc", b = { "z", 1.5 }, ab = "", a = 7 }
  assert(topic:append("k", "v", { headers = headers }))
  assert(topic:append_batch({ { value = 1, headers = headers } }, { compression = "None" }))
  assert(topic:append_async("k", "v", { headers = headers, partition = "0" }))
  assert.equal(3, topic:flush())
  for _, _, _, _, read in topic:records() do
    assert.same({ { "a", "7" }, { "ab", "" }, { "b", "z" }, { "b", "1.5" }, { "trace", "abc" } },
      read)
  end
  for _, bad in ipairs { { a = true }, { a = {} }, { { "a", "b" }, c = "d" }, { [2] = "x" } } do
    assert.matches("headers", support.raised(topic.append, topic, "k", "v", { headers = bad }))
  end
  contract.fails("too_large", topic:append("k", "v", { headers = { a = ("x"):rep(5e6) } }))
end)
