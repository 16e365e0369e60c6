-- The mark by which a job recognizes a topic that has some of its state. In a local store, that is
-- the topic's id. On a cluster, it also has a lower bound of the topic's length, and the position
-- at the end of its longest partition.
local check = require "sediment.base.check"
local ends = require "sediment.job.input.ends"
local old_encodings = require "sediment.job.commit.old_encodings"
local partitions = require "sediment.job.input.partitions"
local position = require "sediment.topic.position"

local topic_marks = {}

---@class sediment.job.mark
---@field length integer of all partitions together
---@field partition integer
---@field at sediment.position

local function encode(mark)
  return ("%d/%d/%s"):format(mark.length, mark.partition, position.encode(mark.at))
end

local function decode(text)
  local length, p, rest = text:match "^(%d+)/(%d+)/(.*)$"
  local at = rest and position.decode(rest)
  if not at then return old_encodings.mark(text) end
  return { length = tonumber(length), partition = tonumber(p), at = at }
end

-- The markers of transactions may follow the last record.
local function last_record_before(log, to)
  local span = 2
  while to > log.start do
    local from = math.max(log.start, to - span)
    local fingerprint = partitions.last_record(log, from, to)
    if fingerprint then return fingerprint end
    to, span = from, span * 16
  end
end

--- Returns the sum of the log ends, the longest partition, and the log ends.
---@param topic sediment.topic
---@return integer, integer, table<integer, integer>
function topic_marks.length_of(topic)
  local length, longest, log_ends = 0, 0, ends.of_topic(topic)
  for p = 0, #log_ends do
    length = length + log_ends[p]
    if log_ends[p] > log_ends[longest] then longest = p end
  end
  return length, longest, log_ends
end

-- No other record came between the mark's record and its offset. In a refilled topic one may, even
-- if the mark's own offset has only the marker of a transaction.
local function has_position(log, at)
  function log.digest_at(offset)
    local fingerprint = partitions.last_record(log, offset, at.offset)
    return fingerprint and fingerprint.digest
  end
  return not partitions.replaced(log, at)
end

-- The old mark is checked last, so that the new one is of the same topic.
local function measure(topic, id, old, added)
  local length, longest, log_ends = topic_marks.length_of(topic)
  local log = partitions.log_of(topic, longest)
  local at = { offset = log_ends[longest], topic_id = id }
  at.fingerprints = { last_record_before(log, at.offset) }
  local mark = { length = length + added, partition = longest, at = at }
  if not old or length < old.length or not log_ends[old.partition] then return mark, false end
  local has_only_id = old.length == 0 and old.at.topic_id ~= nil -- as in a local store
  if has_only_id and not id then return mark, false end
  if old.partition ~= longest then log = partitions.log_of(topic, old.partition) end
  log.topic_id = id
  return mark, has_position(log, old.at)
end

--- Returns the mark for the next commit, and whether the topic is that of the old mark.
---@param topic sediment.topic
---@param old_text? string
---@param count_added fun(): integer the records that the next commit appends
---@param trusts_id boolean an unchanged id is enough, although the topic may have lost records
---@return string mark
---@return boolean is_same_topic
function topic_marks.update(topic, old_text, count_added, trusts_id)
  local old, id = old_text and decode(old_text), partitions.topic_id(topic)
  local has_same_id = old ~= nil and id ~= nil and old.at.topic_id == id
  if check.is_local(topic) then
    return encode { length = 0, partition = 0, at = { offset = 0, topic_id = id } }, has_same_id
  end
  if has_same_id and trusts_id then return old_text --[[@as string]], true end
  local mark, is_same = measure(topic, id, old, count_added())
  return encode(mark), is_same
end

--- Whether the mark would accept any topic that is long enough.
---@param text string
---@return boolean
function topic_marks.is_weak(text)
  local at = decode(text).at
  return not (at.topic_id or at.fingerprints and at.fingerprints[1])
end

return topic_marks
