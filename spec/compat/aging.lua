-- Runs a store's maintenance through seven weeks, and prints the configs in effect and what remains
-- after each step. It uses only calls that the last release has too.
--     lua aging.lua STORE [TIER_URL]
local HOUR, DAY = 3600000, 86400000
local STEPS = { 0, 2 * HOUR, 4 * HOUR, DAY + HOUR, 3 * DAY, 5 * DAY, 7 * DAY + HOUR, 9 * DAY,
  15 * DAY, 21 * DAY, 31 * DAY, 49 * DAY }

local now = 1700000000000
local store = assert(require("sediment").open(arg[1], {
  background = false, clock = function() return now end,
  -- Commits are compared with the expiry that the last release had built in.
  options = { ["remote.storage.url"] = arg[2], ["offsets.retention.minutes"] = 10080 },
}))

-- The exception: a topic whose segments follow from its retention may lose records sooner, though
-- never before that retention. Setting the former sizes shows that nothing else has changed.
local FORMER = { ["segment.ms"] = 7 * DAY, ["segment.bytes"] = 1073741824 }

for _, name in ipairs(assert(store:topics())) do
  local topic = assert(store:topic(name))
  local described = assert(topic:describe())
  for config, value in pairs(FORMER) do
    if described[config].source == "derived" then
      local is_former = config == "segment.ms" and described["retention.ms"].value == 7 * DAY
        and described["retention.ms"].source == "store" and not store:defaults()["retention.ms"]
      assert(not is_former, "the former retention has derived a segment.ms")
      assert(topic:alter { [config] = value })
    end
  end
end

local function each_record(visit)
  for _, name in ipairs(assert(store:topics())) do
    local topic = assert(store:topic(name))
    for p = 0, topic:partitions() - 1 do
      for offset, _, value, timestamp in topic:records { partition = p } do
        visit(("%s-%d@%d %s"):format(name, p, offset, value and "value" or "tombstone"), timestamp)
      end
    end
  end
end

local NOT_COMPARED = { kind = true, format = true, ["key.format"] = true, ["flush.ms"] = true }

for _, name in ipairs(assert(store:topics())) do
  local lines = {}
  for config, value in pairs(assert(store:topic(name)):config()) do
    local is_compared = not NOT_COMPARED[config]
    if is_compared then lines[#lines + 1] = ("%s %s=%s"):format(name, config, value) end
  end
  table.sort(lines)
  print(table.concat(lines, "\n"))
end

-- Compaction now waits for named groups, so such a topic may keep its records longer.
for _, name in ipairs(assert(store:topics())) do
  local topic = assert(store:topic(name))
  local config = topic:config()
  if config["cleanup.policy"]:find "compact" and config["retention.groups"] ~= "" then
    assert(topic:alter({}, { "retention.groups" }))
  end
end

local newest = now
each_record(function(record, timestamp)
  print(record)
  newest = math.max(newest, timestamp)
end)

for _, ms in ipairs(STEPS) do
  now = newest + ms
  store:maintain() -- Some fixtures have a script that fails, or a tier that is another store's.
  each_record(function(record) print(("hour %.0f: %s"):format(ms / HOUR, record)) end)
end
assert(store:close())
