-- A replay rebuilds the state of an exactly-once job from the records before its group's offsets.
-- It reads no other record, and its result is compared with the fingerprint in the group's commits.
local partitions = require "sediment.job.input.partitions"
local replay_rules = require "sediment.job.checkpoint.replay_rules"

local DIFFERS = "a replay of its input has not rebuilt the state of its last commit"
local CAUSES = "the state may depend on a hook, the time, a table, a failed record, " ..
  "an edit of the script, compacted records or the order of partitions"
local ERASED = "the state held data of an erased key, and the output may still hold an erased value"
local ALTERED = "on_tick or on_done has changed the state, which a replay does not repeat"

---@class sediment.job.replay
---@field run sediment.job.run
---@field checkpoint sediment.checkpoint
---@field ends table<string, table<integer, integer>> the offsets to replay up to
---@field unread sediment.job.partition[]
---@field commit? sediment.job.commit
---@field is_mixed? boolean the partitions were last committed at different times
---@field missed? sediment.job.missed tombstones, whose keys the last commit's state still had
---@field doubt? string why the replay is inexact, unless the fingerprint matches
local Replay = {}
Replay.__index = Replay

---@param checkpoint sediment.checkpoint
---@return sediment.job.replay
function Replay.new(checkpoint)
  local run, ends = checkpoint.run, {}
  for _, topic in ipairs(run.script.reads) do ends[topic] = {} end
  return setmetatable({ run = run, checkpoint = checkpoint, ends = ends, unread = {} }, Replay)
end

--- Adds a partition. Raises if its commit rules out a replay.
---@param input sediment.job.partition
---@param commit sediment.job.commit
---@param offset integer
---@param saved? table the restored checkpoint's metadata
function Replay:add(input, commit, offset, saved)
  local run, topic, p = self.run, input.topic, input.partition
  local at, first = run.positions:at(topic, p), commit.first or commit.start or 0
  replay_rules.check_commit(commit)
  if self.commit and self.commit.token ~= commit.token then self.is_mixed = true end
  self.commit = commit
  if commit.altered and commit.flushed then self.doubt = ALTERED end
  if offset > input.log_end then return end -- The log was truncated, and has nothing to replay.
  local has_state = commit.first ~= nil
  if not saved and has_state and first < offset then
    self.doubt = partitions.loss(input, first, run.script.rebuild == false) or self.doubt
  end
  if not saved and first > at.offset then
    at.offset, at.first = first, first
    run.source:seek_partition(topic, p, first)
  end
  if at.offset >= offset then return end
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
      rewound[name] = true
      source:pause(topic, p, true)
      source:seek_partition(topic, p, source.buffer:offset(span.last + 1))
    end
    if span.last >= span.first then kept[#kept + 1] = span end
  end
  return kept, rewound
end

---@param max integer
---@return table[] spans none at the end
function Replay:read(max)
  local source, kept = self.run.source, {}
  if source.is_merged then return source:read_before(self.ends, max) end
  while self.unread[1] and not kept[1] do
    local input = self.unread[1]
    source:pause(input.topic, input.partition, false)
    local spans = source:read(max, 0)
    local rewound
    kept, rewound = trim(self, spans)
    if not spans[1] or rewound[input.name] then
      source:pause(input.topic, input.partition, true)
      table.remove(self.unread, 1)
    end
  end
  return kept
end

--- Whether the commits come from the same schema and keys, and so from the same state.
---@return boolean
function Replay:is_comparable()
  if self.is_mixed or self.missed then return false end
  return self.commit.script == self.checkpoint.identity
end

--- Returns why the rebuilt state is not that of one uninterrupted run, or nil.
---@param is_empty boolean
---@return string?
function Replay:objection(is_empty)
  local commit, state = assert(self.commit), self.checkpoint:fingerprint()
  if state == commit.state then return nil end
  if is_empty and not commit.first then return nil end -- The script keeps no state.
  if self.doubt then return DIFFERS .. ": " .. self.doubt end
  if not self:is_comparable() then return nil end
  return DIFFERS .. ": " .. (commit.pruned and ERASED or CAUSES)
end

return Replay
