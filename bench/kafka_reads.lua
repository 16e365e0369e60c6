-- Reading from the broker in $SEDIMENT_CLUSTER, relative to kcat in the same round. Every reader is
-- a child process that connects, reads the whole topic and checks CRCs.
--     lua bench/kafka_reads.lua RECORDS ROUNDS
local sediment = require "sediment"
local now = require("sediment.core").monotonic_ms

local servers, count = os.getenv "SEDIMENT_CLUSTER", assert(tonumber(arg[1]))
local store = assert(sediment.open("kafka://" .. servers))

if arg[3] then
  local way, name, n = arg[2], arg[3], 0
  ---@type any
  local from = assert(way == "topic" and store:topic(name) or store:consumer { topics = { name } })
  if way == "poll" then
    while n < count do n = n + #assert(from:poll()) end
  else
    for _ in from:records() do n = n + 1 end
  end
  os.exit(n == count and 0 or 1)
end

local name = ("reads-%.0f"):format(now())
local topic, value = assert(store:topic(name, {})), ("v"):rep(92)
for i = 1, count do
  while not topic:append_async(("k%07d"):format(i), value) do store:deliver(100) end
end
assert(topic:flush())

local kcat = ("kcat -C -q -b %s -c %d -K: -X check.crcs=true "):format(servers, count)
local child = ("%s %s %d "):format(arg[-1], arg[0], count)
local WAYS = {
  -- kcat pauses too when librdkafka's queue fills up, unless the queue can hold the topic.
  { "kcat, large queue",
    kcat .. "-X queued.min.messages=10000000 -X queued.max.messages.kbytes=2000000 -t" },
  { "kcat", kcat .. "-t" },
  { "topic:records", child .. "topic" },
  { "consumer:poll", child .. "poll" },
  { "consumer:records", child .. "consumer" },
  { "sediment cat", "sediment cat --store kafka://" .. servers },
}

local rates, ratios = {}, {}
for round = 1, assert(tonumber(arg[2])) do
  for i, way in ipairs(WAYS) do
    local began = now()
    local status = os.execute(("%s %s > /dev/null"):format(way[2], name))
    assert(status == true or status == 0, way[2])
    rates[i], ratios[i] = rates[i] or {}, ratios[i] or {}
    rates[i][round] = count / (now() - began)
    ratios[i][round] = rates[i][round] / rates[1][round]
  end
end

---@param list number[]
local function median(list)
  table.sort(list)
  return list[math.ceil(#list / 2)]
end

print(("\n%-18s %10s %10s"):format("reading, " .. arg[-1], "thousand/s", "relative"))
for i, way in ipairs(WAYS) do
  print(("%-18s %10.0f %10.2f"):format(way[1], median(rates[i]), median(ratios[i])))
end
assert(store:delete_topic(name))
store:close()
