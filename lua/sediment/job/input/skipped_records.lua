-- Warns when a run skips records because retention or delete_records removed them before they were
-- read. A consumer resets its position silently, so the offsets that it delivers are compared.
local core = require "sediment.core"

local COMPACTED = "warning: compaction has removed records of topic '%s' before the job read " ..
  "them, so its totals lack them; set min.compaction.lag.ms to the longest time between its runs"

local Expiry = {}
Expiry.__index = Expiry

---@class sediment.expiry
---@field source table
---@field saved fun(topic: string, p: integer): integer? the committed or checkpointed position
---@field notify fun(message: string)
---@field expected table<string, table<integer, integer>>
---@field needs_all? boolean the job also depends on the records that newer ones supersede
---@field is_compacted table<string, true> the topics that this was reported for

--- The warning for the offsets from `from` up to `to`, exclusive.
---@param topic string
---@param p integer
---@param from integer
---@param to integer
---@return string
function Expiry.warning(topic, p, from, to)
  return ("warning: %s-%d: offsets %.0f to %.0f were deleted before they were read; " ..
    "the run skips these expired records"):format(topic, p, from, to - 1)
end

-- A cluster cannot tell such a gap from the markers of transactions. One at the log end is that of
-- a purged tombstone, which stops the job.
local function check_compaction(self, topic, p, from, to)
  if self.is_compacted[topic] or not self.source.is_local then return end
  local start, log_end, _, cleaned = core.bounds(self.source:log(topic, p))
  if not start or to >= log_end or math.max(from, start) >= math.min(to, cleaned) then return end
  self.is_compacted[topic] = true
  self.notify(COMPACTED:format(topic))
end

---@param self sediment.expiry
---@param topic string
---@param p integer
---@param offset integer where reading has continued
---@param after integer where it continues next
local function observe(self, topic, p, offset, after)
  self.expected[topic] = self.expected[topic] or {}
  local expected = self.expected[topic][p] or self.saved(topic, p)
  self.expected[topic][p] = after
  if not expected or offset <= expected then return end
  if self.needs_all then check_compaction(self, topic, p, expected, offset) end
  -- Compaction, transactions and other members of the group also leave gaps.
  local log, index = self.source:log(topic, p)
  local to = math.min(offset, log:earliest(index) or 0)
  if to > expected then expected = math.max(expected, self.saved(topic, p) or 0) end
  if to > expected then self.notify(Expiry.warning(topic, p, expected, to)) end
end

---@param spans table[] as the source's `read` returns them
function Expiry:check_read(spans)
  local buffer = self.source.buffer
  for _, span in ipairs(spans) do
    local first, last = buffer:offset(span.first), buffer:offset(span.last)
    observe(self, span.topic, span.partition, first, last + 1)
    local has_gaps = self.needs_all and last - first > span.last - span.first
    for i = span.first + 1, has_gaps and span.last or 0 do
      local from, to = buffer:offset(i - 1) + 1, buffer:offset(i)
      if to > from then check_compaction(self, span.topic, span.partition, from, to) end
    end
  end
end

--- A position also moves when no record is left after the removed ones.
function Expiry:check_positions()
  for _, moved in ipairs(self.source:moved()) do
    observe(self, moved.topic, moved.partition, moved.offset, moved.offset)
  end
end

---@param source table
---@param saved fun(topic: string, p: integer): integer?
---@param notify fun(message: string)
---@return sediment.expiry
function Expiry.new(source, saved, notify)
  local self = { source = source, saved = saved, notify = notify, expected = {}, is_compacted = {} }
  return setmetatable(self, Expiry)
end

return Expiry
