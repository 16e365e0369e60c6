-- Whether the target still has what a mirror has committed. The progress is in another partition,
-- so it survives when a broker loses the tail of a log, or when the topic is deleted.
--
-- The progress commits with the records, before their offsets are known. So it has the least offset
-- that the last one can get, which is exact unless others write too.
local Chunk = require "sediment.mirror.target.chunk"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local landmark = require "sediment.mirror.landmark"
local record_size = require "sediment.topic.record_size"

local digest_of, must = landmark.digest, errors.must

local ASK_MS, FIRST_MS, GROWTH = 1000, 5000, 32
local CHANGED = "topic '%s' of the target has changed"
local FOREIGN = "another producer writes to topic '%s' of the target, which belongs to this "
  .. "mirror, so it differs from the source"

---@class sediment.mirror.progress.target_check
---@field target sediment.mirror.target
---@field ends table<integer, integer> by partition, an offset that the log has reached
---@field own table<integer, integer> where the mirror's records end, if it owns a local topic
---@field turn integer how often `check` has asked a cluster
---@field has_moved? boolean others have written since the landmark was read
---@field due_ms number when it may be read again
---@field found? string a landmark that `missing` has found
---@field asked_ms number when a cluster was last asked for them
local Arrivals = {}
Arrivals.__index = Arrivals

---@param target sediment.mirror.target
---@return sediment.mirror.progress.target_check
function Arrivals.new(target)
  local self = { target = target, ends = {}, own = {}, turn = 0, asked_ms = -math.huge }
  self.due_ms = core.monotonic_ms() + FIRST_MS
  return setmetatable(self, Arrivals)
end

local function note_end(self, p, log_end)
  if log_end < (self.ends[p] or 0) then
    errors.fail("resync", CHANGED, self.target.name)
  end
  self.ends[p] = log_end
end

-- Tombstones do not count, because the target appends its own for expired keys.
local function find_strangers(self, p, log_end)
  local target = self.target
  local own = self.own[p] or target.copied[p]
  if target.source_id or self.has_strangers or not own or log_end <= own then return end
  local from = math.max(own, target.log:earliest(p))
  local next_record, _, _, reader = target.log:records(p, from, log_end)
  for _, _, value in next_record do
    self.has_strangers = value ~= nil
    if value then break end
  end
  if reader then reader:close() end
  self.own[p] = log_end
  if self.has_strangers then target.warn("producer", FOREIGN:format(target.name)) end
end

local function end_of(self, p)
  local log, now = self.target.log, core.monotonic_ms()
  if not log.is_cluster then
    note_end(self, p, log:latest(p))
    find_strangers(self, p, self.ends[p])
  elseif not self.ends[p] or now - self.asked_ms >= ASK_MS then
    local ends = must(require("sediment.kafka.core").ends(log.topic, log:count(), true))
    for i, log_end in ipairs(ends) do note_end(self, i - 1, log_end) end
    self.has_moved = true
    self.asked_ms = now
  end
  return self.ends[p] or 0
end

local function check_landmark(self, state)
  local text, now = state.landmark, core.monotonic_ms()
  if not (text and self.has_moved) or now < self.due_ms then return end
  self.has_moved, self.due_ms = false, now + landmark.interval_ms(text)
  -- If it was only cleaned away, the next session finds a later record to take its place.
  if not landmark.is_there(self.target, text) then
    errors.fail("resync", CHANGED, self.target.name)
  end
end

--- Raises if the topic has been deleted or has lost records. To save traffic, it asks a cluster
--- about one partition at a time.
---@param state sediment.mirror.progress
function Arrivals:check(state)
  local log = self.target.log
  if log.is_cluster then
    local list = {}
    for p, log_end in pairs(self.ends) do list[#list + 1] = log_end > 0 and p or nil end
    self.turn = self.turn + 1
    local p = list[1] and list[self.turn % #list + 1] or 0
    local log_end = log:latest(p)
    self.has_moved = self.has_moved or log_end ~= self.ends[p]
    note_end(self, p, log_end)
    return check_landmark(self, state)
  end
  for p = 0, log:count() - 1 do end_of(self, p) end
end

--- Returns what the progress must say of each partition once a chunk is committed.
---@param chunk sediment.mirror.target.chunk
---@return table<integer, { offset: integer, digest: string }>
function Arrivals:expect(chunk)
  local spans, expected = chunk.spans, {}
  for i = 1, #spans, 4 do
    local p, last = spans[i + 1], spans[i + 2]
    if spans[i] == self.target.name then
      local from = expected[p] and expected[p].offset + 1 or end_of(self, p)
      local record = chunk.buffer:record(last)
      expected[p] = {
        offset = from + last - (spans[i - 2] or 0) - 1,
        digest = digest_of(record.key, record.value),
      }
    end
  end
  return expected
end

--- Call after a commit, with the first result of Target:commit and the result of `expect`.
---@param written any
---@param expected table<integer, table>
function Arrivals:committed(written, expected)
  for i = 1, type(written) == "table" and #written or 0, 3 do
    if written[i] == self.target.name then self.ends[written[i + 1]] = written[i + 2] + 1 end
  end
  for p in pairs(self.target.is_cluster and {} or expected) do
    self.own[p] = self.target.log:latest(p)
  end
end

local function record_at(target, p, offset, isolation)
  local found
  local range = { partition = p, from = offset, to = offset + 1, isolation = isolation }
  for _, _, _, _, headers in target.log.topic:records(range) do found = { headers = headers } end
  return found
end

-- A log can keep a record and lose its commit marker. The mirror's claim has ended its earlier
-- transactions, so one of them that is still open is such a case.
local function is_committed(target, p, offset)
  if not target.is_cluster then return true end
  local topic = target.log.topic
  local stable = must(require("sediment.kafka.core").ends(topic, p + 1, false))[p + 1]
  if stable > offset then return record_at(target, p, offset, "committed") ~= nil end
  local first_open = record_at(target, p, stable, "uncommitted")
  return not (first_open and target:is_ours(first_open.headers))
end

-- Returns true if the record is there, and false if only without its commit.
local function search(self, p, place, range, pace)
  local target = self.target
  local next_record, _, _, reader = target.log.topic:records(range)
  local found
  for offset, key, value, _, headers in next_record do
    pace(record_size(key, value, headers))
    if target:is_ours(headers) and digest_of(key, value) == place.sent_digest then
      found, self.own[p] = is_committed(target, p, offset), offset + 1
      if found and target.is_cluster and target.source_id then
        self.found = landmark.text(p, offset, place.sent_digest)
      end
      if found then break end
    end
  end
  if reader then reader:close() end
  return found
end

--- Returns nil if the target has the last record that was sent to a partition, or has deleted it by
--- retention. Otherwise it returns the least number of lost offsets, which is 0 if compaction may
--- be the cause.
---@param p integer
---@param place sediment.mirror.partition
---@param pace fun(bytes: integer)
---@return integer?
function Arrivals:missing(p, place, pace)
  local target, from = self.target, place.sent
  if not from then return nil end
  if p >= target.log:count() then return 1 end
  local log_end = target.log:latest(p, from + 1)
  if log_end <= from then return from + 1 - log_end end
  self.ends[p], self.own[p] = log_end, from + 1
  -- In a shared topic, the record may be gone together with another writer's tombstone.
  if target.source_id and (target.log:purge_floor(p) or -1) >= from then return nil end
  local is_undone, length = false, 1 -- What follows the record may be large, and is not needed.
  while from < log_end do
    if target.log:earliest(p) > place.sent then return nil end
    -- Another source's open transaction must not hide it.
    local to = math.min(log_end, from + length)
    local range = { partition = p, from = from, to = to, isolation = "uncommitted" }
    local found = search(self, p, place, range, pace)
    if found then return nil end
    is_undone, from, length = is_undone or found == false, to, length * GROWTH
  end
  -- Retention may have overtaken the search.
  if target.log:earliest(p) > place.sent then return nil end
  return not is_undone and target.log:may_compact(p) and 0 or 1
end

--- Whether the target has a record of this source, even one that another mirror has forwarded.
---@param pace fun(bytes: integer)
---@return boolean
function Arrivals:has_any(pace)
  local target, has_any = self.target, false
  for p = 0, target.log:count() - 1 do
    target:scan_uncommitted(p, function(offset, key, value, _, headers)
      pace(record_size(key, value, headers))
      has_any = target:is_ours(headers, p, offset)
      for _, header in ipairs(headers or {}) do
        has_any = has_any or header[1] == Chunk.SOURCE_HEADER and header[2] == target.source_id
      end
      return has_any
    end)
    if has_any then return true end
  end
  return false
end

--- Whether the target has deleted nothing by retention, and yet has no record of this source.
---@param pace fun(bytes: integer)
---@return boolean
function Arrivals:are_all_lost(pace)
  local log = self.target.log
  for p = 0, log:count() - 1 do
    if log:earliest(p) > 0 then return false end
  end
  return not self:has_any(pace)
end

return Arrivals
