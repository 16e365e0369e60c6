-- What each participant must have produced once the writers pause. A rule is called with the
-- world, the participant's process and what kcat has read of each topic. It raises any difference.
local cluster = require "kafka.failovers.cluster"
local sediment = require "sediment"

local rules = {}

local WINDOW_MS = 2000 -- As in programs/window_job.lua.

local function expect_equal(what, expected, actual)
  local function compare(key)
    if expected[key] == actual[key] then return end
    error(("%s %s is %s, but should be %s"):format(what, key, tostring(actual[key]),
      tostring(expected[key])), 0)
  end
  for key in pairs(expected) do compare(key) end
  for key in pairs(actual) do compare(key) end
end

local function add(counts, key, n) counts[key] = (counts[key] or 0) + n end

-- Keys the records by their partition and their position in it, since a mirror changes offsets.
local function by_position(records, prefix)
  local counts, positions = {}, {}
  for _, record in ipairs(records) do
    if record.value:sub(1, #prefix) == prefix then
      add(counts, record.partition, 1)
      positions[("%d#%d"):format(record.partition, counts[record.partition])] =
        ("%s=%s at %.0f"):format(record.key, record.value, record.timestamp)
    end
  end
  return positions
end

local function read_local(world, directory)
  local store = assert(sediment.open(world.directory .. "/" .. directory, { readonly = true }))
  local topic, message = store:topic(world.topics.events)
  local records = {}
  for partition = 0, topic and topic:partitions() - 1 or -1 do
    for _, key, value, timestamp in topic:records { partition = partition } do
      records[#records + 1] =
        { partition = partition, key = key, value = value, timestamp = timestamp }
    end
  end
  store:close()
  assert(topic, message)
  return records
end

local function latest_values(records)
  local values = {}
  for _, record in ipairs(records) do values[record.key] = record.value end
  return values
end

-- Rows that are not numbers are ignored.
local function expect_totals(events, rows)
  local totals, stored = {}, {}
  for _, record in ipairs(events) do add(totals, record.key, 1) end
  for key, value in pairs(latest_values(rows)) do stored[key] = tonumber(value) end
  expect_equal("the total of", totals, stored)
end

local function expect_commits(world, process, events)
  local group = assert(world.store:group(world.topics.events .. "-" .. process.name))
  local commits = group.offsets[world.topics.events] or {}
  for _, record in ipairs(events) do
    local commit = commits[record.partition]
    if not commit or commit.offset <= record.offset then
      error(("record %d@%d is not committed"):format(record.partition, record.offset), 0)
    end
  end
end

--- No value is in the log twice, and each acknowledged write is there.
function rules.writer(_, process, logs)
  local counts, settings = {}, latest_values(logs.settings)
  for _, record in ipairs(logs.events) do
    add(counts, record.value, 1)
    assert(counts[record.value] == 1, record.value .. " is in the log twice")
  end
  for call, value in process:read "out":gmatch "(%S+) (%S+)\n" do
    local is_there = call == "append" and counts[value] or call == "put" and settings[value]
    assert(is_there, ("%s of %s was acknowledged, but is not in the log"):format(call, value))
  end
end

function rules.mirror_up(edge)
  return function(world, _, logs)
    expect_equal("record", by_position(read_local(world, edge), ""), by_position(logs.events, edge))
  end
end

function rules.mirror_down(world, _, logs)
  local copied = read_local(world, "replica")
  expect_equal("record", by_position(logs.events, ""), by_position(copied, ""))
end

--- Each record is handled at least once, first in the order of its partition, and committed.
function rules.group_member(world, process, logs)
  local expected, handled, last = {}, {}, {}
  for _, record in ipairs(logs.events) do
    expected[("%d@%d"):format(record.partition, record.offset)] = record.value
  end
  for partition, offset, value in process:read "out":gmatch "(%d+) (%d+) (%S+)\n" do
    local position = partition .. "@" .. offset
    if not handled[position] then
      assert(tonumber(offset) > (last[partition] or -1), position .. " is out of order")
      handled[position], last[partition] = value, tonumber(offset)
    end
  end
  expect_equal("record", expected, handled)
  expect_commits(world, process, logs.events)
end

--- Each record counts once in its key's total, and once in its window or as late. No window closes
--- twice.
function rules.window_job(world, process, logs)
  expect_totals(logs.events, logs.totals)
  local windows, counted, closed = {}, {}, {}
  for _, record in ipairs(logs.events) do
    add(windows, ("%s@%.0f"):format(record.key, record.timestamp - record.timestamp % WINDOW_MS), 1)
  end
  for _, record in ipairs(logs.closed) do
    add(counted, record.key, tonumber(record.value) or 1)
    if record.value ~= "late" then
      assert(not closed[record.key], "window " .. record.key .. " has closed twice")
      closed[record.key] = true
    end
  end
  expect_equal("window", windows, counted)
  assert(next(closed), "no window has closed")
  expect_commits(world, process, logs.events)
end

--- The same for a job with topics of its own.
function rules.window_job_on(topics)
  return function(world, process)
    local logs = {}
    for _, role in ipairs { "events", "totals", "closed" } do
      logs[role] = cluster.read(topics[role])
    end
    rules.window_job({ store = world.store, topics = topics }, process, logs)
  end
end

function rules.standby(totals)
  return function(_, _, logs) expect_totals(logs.events, cluster.read(totals)) end
end

function rules.kv(topic)
  return function(_, process, logs)
    local contents = {}
    for key, value in process:read "table":gmatch "(%S+) (%S+)\n" do contents[key] = value end
    expect_equal("key", latest_values(logs[topic]), contents)
  end
end

return rules
