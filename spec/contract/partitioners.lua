-- The topic config `partitioner`.
local contract = require "contract.store"
local partitioner = require "sediment.topic.partitioner"
local support = require "support"

-- Of seven partitions. kafka_append_test.c checks the same functions against librdkafka's.
local EXPECTED = {
  crc32 = { a = 4, abc = 5, foobar = 6, ["user-1"] = 5, ["\255\254"] = 1, kafka = 6 },
  fnv1a = { a = 6, abc = 5, foobar = 4, ["user-1"] = 1, ["\255\254"] = 1, kafka = 4 },
}

for name, expected in pairs(EXPECTED) do
  it("places keys by " .. name .. " in every kind of append", function()
    local topic, store, topic_name = contract.topic { partitions = 7, partitioner = name }
    assert.same({ value = name, source = "topic" }, topic:describe().partitioner)
    for key, p in pairs(expected) do
      assert.equal(p, partitioner.partition(name, key, 7))
      assert.equal(p, (select(2, topic:append(key, "v"))))
      assert.equal(p, (select(2, assert(topic:append_async(key, "v")):wait())))
      local _, last = assert(topic:append_batch { { key = key, value = "v" } })
      assert.equal(last + 1, topic:latest(p))
    end
    local state = assert(store:table(topic_name))
    for i = 1, 5 do
      local _, p = state:put("new" .. i, "v")
      assert.equal(partitioner.partition(name, "new" .. i, 7), p)
    end
  end)
end

it("defaults to murmur2, and can be changed and reset", function()
  local topic = contract.topic { partitions = 6 }
  assert.equal("murmur2", topic:config().partitioner)
  assert(topic:alter { partitioner = "CRC32", retention_ms = 5000000 })
  assert.equal(partitioner.partition("crc32", "a", 6), (select(2, topic:append("a", "v"))))
  assert(topic:alter({}, { "partitioner" }))
  assert.equal(4, (select(2, topic:append("a", "v"))))
  assert.equal(5000000, topic:config()["retention.ms"])
  assert.matches("partitioner.*crc32", support.raised(topic.alter, topic, { partitioner = "md5" }))
end)

it("belongs to the topic in a local store, and to the handle on a cluster", function()
  local _, store, name = contract.topic { partitions = 7, partitioner = "crc32" }
  local expected = contract.kind == "cluster" and "murmur2" or "crc32"
  assert.equal(expected, store:topic(name):config().partitioner)
  assert.equal(expected, contract.open():topic(name):config().partitioner)
end)
