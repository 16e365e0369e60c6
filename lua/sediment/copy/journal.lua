-- How far a copy is, in the target itself: a commit of a group of its own for each partition, written before the records that it tells of.
--
-- A commit says at which offset of the target the next records go in, and which offsets of the source these are. So whenever a copy ends,
-- by kill -9 as well, the end of the target's log tells how many of them have arrived, and the next run goes on behind the last one:
-- nothing is left out, nothing is there twice, whatever is cleaned meanwhile on either side. And two copies to one topic meet in the group.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local numbers = require "sediment.base.numbers"
local position = require "sediment.topic.position"

local fail, must = errors.fail, errors.must

local Journal = {}
Journal.__index = Journal

local METADATA_MOST = 4096                -- offset.metadata.max.bytes, of Kafka and here
local HEAD_MOST = 700                     -- of it for all but the runs: the topic's name has 249 at most

Journal.RUNS_MOST = METADATA_MOST - HEAD_MOST

-- ---------------------------------------------------------------------------------------------------------------------------- the text

--- A run is so many consecutive offsets: { start, length }. As text "SKIP+LENGTH", from the end of the one before.
function Journal.run_text(run, at) return ("%.0f+%.0f"):format(run[1] - at, run[2]) end

local function runs_text(runs, at)
  local words = {}
  for i, run in ipairs(runs) do
    words[i] = Journal.run_text(run, at)
    at = run[1] + run[2]
  end
  return table.concat(words, ",")
end

local function parse_runs(words, at)
  local runs = {}
  for skip, length in words:gmatch "(%d+)%+(%d+)" do
    runs[#runs + 1] = { at + tonumber(skip), tonumber(length) }
    at = at + tonumber(skip) + tonumber(length)
  end
  return runs
end

local ADDED = { "origin", "deleted", "deleting" } -- Releases before 0.3.0 did not save these.

local function position_of(s)
  local last = s.last and { offset = s.from - 1, digest = s.last }
  return { offset = s.from, topic_id = s.id, floor = s.checked and s.checked - 1, fingerprints = { last } }
end

-- Releases 0.3.0 and 0.4.0 saved the parts of the position as fields of their own.
local function take_position(s, fields)
  local at = position.decode(fields.position or "")
  if at then
    s.id, s.last, s.checked = at.topic_id, at.fingerprints[1] and at.fingerprints[1].digest, at.floor and at.floor + 1
  else
    s.id, s.last, s.checked = fields.id, fields.last, tonumber(fields.checked)
  end
end

local function encode(s)
  local words = ("copy 1 topic=%s first=%.0f base=%.0f from=%.0f count=%.0f times=%s digest=%s after=%s runs=%s"):format(
    s.topic, s.first, s.base, s.from, s.count, s.times and "yes" or "no", s.digest, s.after or s.digest, runs_text(s.runs, s.from))
  for _, name in ipairs(ADDED) do
    local value = s[name]
    if value then words = ("%s %s=%s"):format(words, name, type(value) == "number" and ("%.0f"):format(value) or value) end
  end
  return words .. " position=" .. position.encode(position_of(s))
end

local function decode(at, words)
  local fields = {}
  for name, value in words:gmatch "(%l+)=(%S*)" do fields[name] = value end
  local s = { topic = fields.topic, at = at, digest = fields.digest, after = fields.after, times = fields.times == "yes",
              origin = fields.origin }
  take_position(s, fields)
  for _, name in ipairs { "first", "base", "from", "count", "deleted", "deleting" } do s[name] = tonumber(fields[name]) end
  if not words:find "^copy 1 " or not (s.topic and s.first and s.base and s.from and s.count and s.digest and s.after) then return nil end
  s.runs = parse_runs(fields.runs or "", s.from)
  s.checked, s.deleted = s.checked or s.from - s.first == s.count and s.from or s.first, s.deleted or 0
  return s
end

Journal.decode = decode

-- ------------------------------------------------------------------------------------------------------------------------------ the group

local LOOK_MS = 200
local SETTLE_MS = 4000                    -- in which a cluster has noticed and divided, beyond the time of a session

-- Fails with `busy` unless the group has the expected number of members.
local function only(expected, group, members)
  if members == expected then return end
  fail("busy", "another process is copying to the topic now: group '%s' has %s", group, numbers.count(members, "member"))
end

-- How many members the group has; on a cluster asked for until that satisfies `enough`, a signal comes or the time is over.
local function count(target, group, enough)
  local until_ms = core.monotonic_ms() + (target.is_cluster and target.session_ms + SETTLE_MS or 0)
  while true do
    local known, message, code = target.store:group(group)
    local members = code == "not_found" and 0 or must(known, message, code).members
    if enough(members) or core.monotonic_ms() >= until_ms or core.caught_signal() then return members end
    require "sediment.kafka.core".idle(target.store, LOOK_MS)
  end
end

-- Joining a cluster's group would take partitions from whoever has them. A member that was killed is one until its session is over.
local function nobody(target, group)
  if not target.is_cluster then return end
  local said = false
  only(0, group, count(target, group, function(n)
    if n > 0 and not said then target.waits(group, target.session_ms) end
    said = said or n > 0
    return n == 0
  end))
end

-- Of several that have joined at the same moment the one that is given the first partition stays, until it has all of them.
local function alone(target, consumer, group)
  local total = target.is_cluster and target:count() or 0
  only(1, group, count(target, group, function(n)
    local held = consumer:assignment()
    local mine = held and held[target.name] or {}
    return n == 1 and #mine == total or n > 1 and mine[1] ~= 0
  end))
end

-- On a cluster a member is given records ahead of its polls; this one never polls.
local function pause_all(consumer)
  for topic, partitions in pairs(must(consumer:assignment())) do
    for _, p in ipairs(partitions) do must(consumer:pause(topic, p)) end
  end
end

--- Of a topic of a store, `target`. Fails with `busy` if another copy has it.
function Journal.open(target)
  local group = "sediment-copy." .. target.name
  nobody(target, group)
  local consumer = must(target.store:consumer { group = group, topics = { target.name } })
  errors.undo_on_failure(function() consumer:close() end, function()
    alone(target, consumer, group)
    pause_all(consumer)
  end)
  return setmetatable({ topic = target.name, group = group, consumer = consumer }, Journal)
end

--- What it has of a partition: { topic = the source's name, first = where the source began, base = where the target did, count = how many
--- records are copied, digest = of those, from = the source's offset and at = the target's where it goes on, runs = what is to be copied
--- next, after = the digest with those, times = whether the digest tells of timestamps, id = the source's topic id, last = the
--- digest of the last copied record, checked = the source's offset before which no deletion was missed, deleted = how many tombstones were
--- added for missed ones, deleting = how many are to be added next }, or nil.
function Journal:read(p)
  local at, metadata, code = self.consumer:committed(self.topic, p)
  if not must(at, metadata, code) then return nil end
  return decode(at, metadata or "")
    or fail("invalid_record", "group '%s': its commit for partition %d was not written by sediment copy", self.group, p)
end

--- Durable when it returns, as is all that the target had before.
function Journal:write(p, state)
  -- A member of a cluster's group takes part in it from inside its calls.
  must(self.consumer:assignment())
  local what = { [self.topic] = { [p] = { offset = state.at, metadata = encode(state) } } }
  local done, message, code = self.consumer:commit(what, { sync = true })
  if code == "fenced" then message = "the cluster was unreachable for too long, or another process has begun to copy: " .. message end
  return must(done, message, code)
end

function Journal:close() return self.consumer:close() end

return Journal
