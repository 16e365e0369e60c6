-- Reading from the broker in $SEDIMENT_CLUSTER, relative to kcat in the same round. Every reader is
-- a child process that connects, reads the whole topic and checks CRCs. Members of a group
-- also join, commit and leave, and are compared with kcat as a member.
--     lua bench/kafka/reads.lua RECORDS ROUNDS
local median = require "median"
local sediment = require "sediment"
local now = require("sediment.core").monotonic_ms

local servers, count = os.getenv "SEDIMENT_CLUSTER", assert(tonumber(arg[1]))
local store = assert(sediment.open("kafka://" .. servers))

if arg[3] then
  local way, name, n = arg[2], arg[3], 0
  local options = { topics = { name }, group = arg[4] }
  ---@type any
  local from = assert(way == "topic" and store:topic(name) or store:consumer(options))
  if way == "poll" then
    while n < count do n = n + #assert(from:poll()) end
  else
    for _ in from:records() do n = n + 1 end
  end
  if options.group then assert(from:commit() and from:close()) end
  os.exit(n == count and 0 or 1)
end

local name = ("reads-%.0f"):format(now())
local topic, value = assert(store:topic(name, {})), ("v"):rep(92)
for i = 1, count do
  while not topic:append_async(("k%07d"):format(i), value) do store:deliver(100) end
end
assert(topic:flush())

local kcat = ("kcat -q -b %s -c %d -K: -X check.crcs=true "):format(servers, count)
-- kcat pauses too when librdkafka's queue fills up, unless the queue can hold the topic.
local large = kcat .. "-X queued.min.messages=10000000 -X queued.max.messages.kbytes=2000000 "
local child = ("%s %s %d "):format(arg[-1], arg[0], count)
local WAYS = {
  { "kcat, large queue", large .. "-C -t TOPIC", is_baseline = true },
  { "kcat", kcat .. "-C -t TOPIC" },
  { "topic:records", child .. "topic TOPIC" },
  { "consumer:poll", child .. "poll TOPIC" },
  { "consumer:records", child .. "consumer TOPIC" },
  { "sediment cat", "sediment cat TOPIC --store kafka://" .. servers },
  { "group: kcat", large .. "-X auto.offset.reset=earliest -G GROUP TOPIC", is_baseline = true },
  { "group: poll", child .. "poll TOPIC GROUP" },
  { "group: records", child .. "consumer TOPIC GROUP" },
}

local rates, ratios = {}, {}
for round = 1, assert(tonumber(arg[2])) do
  local baseline
  for i, way in ipairs(WAYS) do
    local words = { TOPIC = name, GROUP = ("%s-%d-%d"):format(name, round, i) }
    local command, began = way[2]:gsub("%u+", words), now()
    local status = os.execute(command .. " > /dev/null")
    assert(status == true or status == 0, command)
    rates[i], ratios[i] = rates[i] or {}, ratios[i] or {}
    rates[i][round] = count / (now() - began)
    if way.is_baseline then baseline = rates[i][round] end
    ratios[i][round] = rates[i][round] / baseline
  end
end

print(("\n%-18s %10s %10s"):format("reading, " .. arg[-1], "thousand/s", "relative"))
for i, way in ipairs(WAYS) do
  print(("%-18s %10.0f %10.2f"):format(way[1], median(rates[i]), median(ratios[i])))
end
assert(store:delete_topic(name))
store:close()
