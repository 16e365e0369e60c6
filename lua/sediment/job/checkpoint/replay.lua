-- A replay rebuilds the state of an exactly-once job from the records before its group's offsets.
-- It reads no other record, and its result is compared with the fingerprint in the group's commits.
-- Failures are raised as error objects.
local errors = require "sediment.base.errors"
local history = require "sediment.job.checkpoint.history"
local inputs = require "sediment.job.input.partitions"

local must = errors.must

local DIFFERS = "a replay of its input has not rebuilt the state of its last commit"
local CAUSES = "the state may depend on a hook, the time, a table, a failed record, " ..
  "an edit of the script, compacted records or the order of partitions"
local ERASED = "the state held data of an erased key, and the output may still hold an erased value"
local ALTERED = "on_tick or on_done has changed the state, which a replay does not repeat"

---@class sediment.job.replay
---@field run sediment.job.once
---@field ends table<string, table<integer, integer>> the offsets to replay up to
---@field unread sediment.checkpoint.input[]
---@field commit? sediment.job.commit
---@field is_mixed? boolean the partitions were last committed at different times
---@field missed? sediment.job.missed tombstones, whose keys the last commit's state still had
---@field doubt? string why the replay is inexact, unless the fingerprint matches
local Replay = {}
Replay.__index = Replay

---@param run sediment.job.once
---@return sediment.job.replay
function Replay.new(run)
  local ends = {}
  for _, topic in ipairs(run.script.reads) do ends[topic] = {} end
  return setmetatable({ run = run, ends = ends, unread = {} }, Replay)
end

--- Adds a partition. Raises if its commit rules out a replay.
---@param input sediment.checkpoint.input
---@param commit sediment.job.commit
---@param offset integer
---@param saved? table the restored checkpoint's metadata
function Replay:add(input, commit, offset, saved)
  local run, topic, p = self.run, input.topic, input.partition
  local position, first = run:position(topic, p), commit.first or commit.start or 0
  history.require_replay(commit)
  self.is_mixed = self.is_mixed or self.commit and self.commit.token ~= commit.token
  self.commit = commit
  if commit.altered and commit.flushed then self.doubt = ALTERED end
  if offset > input.log_end then return end
  if not saved and commit.first and first < offset then
    self.doubt = inputs.loss(input, first, run.script.rebuild == false) or self.doubt
  end
  if not saved and first > position.offset then
    position.offset, position.first = first, first
    must(run.source:seek_partition(topic, p, first))
  end
  if position.offset >= offset then return end
  self.ends[topic][p], self.unread[#self.unread + 1] = offset, input
end

-- Gives the records after the replay's end back to the source.
local function trim(self, spans)
  local source, kept, rewound = self.run.source, {}, {}
  for _, span in ipairs(spans) do
    local topic, p, last = span.topic, span.partition, span.last
    local limit, name = self.ends[topic][p] or 0, topic .. "-" .. p
    while span.last >= span.first and source.buffer:offset(span.last) >= limit do
      span.last = span.last - 1
    end
    if span.last < last and not rewound[name] then
      rewound[name] = must(source:pause(topic, p, true))
      must(source:seek_partition(topic, p, source.buffer:offset(span.last + 1)))
    end
    if span.last >= span.first then kept[#kept + 1] = span end
  end
  return kept, rewound
end

---@param max integer
---@return table[] spans none at the end
function Replay:read(max)
  local source, kept = self.run.source, {}
  if source.is_merged then return must(source:read_before(self.ends, max)) end
  while self.unread[1] and not kept[1] do
    local input = self.unread[1]
    must(source:pause(input.topic, input.partition, false))
    local spans = must(source:read(max, 0))
    local rewound
    kept, rewound = trim(self, spans)
    if not spans[1] or rewound[input.name] then
      must(source:pause(input.topic, input.partition, true))
      table.remove(self.unread, 1)
    end
  end
  return kept
end

--- Whether the commits come from the same schema and keys, and so from the same state.
---@return boolean
function Replay:is_comparable()
  if self.is_mixed or self.missed then return false end
  return self.commit.script == self.run.identity
end

--- Returns why the rebuilt state is not that of one uninterrupted run, or nil.
---@param is_empty boolean
---@return string?
function Replay:objection(is_empty)
  local commit, state = assert(self.commit), self.run:fingerprint()
  if state == commit.state or is_empty and not commit.first then return nil end
  local cause = self.doubt
  if not cause and self:is_comparable() then cause = commit.pruned and ERASED or CAUSES end
  return cause and DIFFERS .. ": " .. cause
end

return Replay
