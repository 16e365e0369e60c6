-- Whether a copied partition says what its source says, and which of its offsets is which of the source's.
local core = require "sediment.core"
local ranges = require "sediment.copy.compare.ranges"
local errors = require "sediment.base.errors"
local expired = require "sediment.copy.target_expiries"
local records = require("sediment.copy.reader").records
local source_check = require "sediment.copy.source_check"

local compare = {}

local function differs(times, a, b) return core.digest("", { a }, times) ~= core.digest("", { b }, times) end

-- Where the copy begins that the target still has.
local function target_start(self) return math.max(self.target:earliest(self.p), self.state.base) end

-- ----------------------------------------------------------------------------------------------------------------- record by record

-- What the target's records are held against: its n-th offset is the n-th record of the source, for nobody else writes to it. Where there
-- are gaps in the target's offsets, since the power was lost, its n-th record is. Answers the first difference, as text; how many records
-- the target has; and the first offset that it lacks, if that is known.
local function difference(self, start)
  local s = self.state
  local next_record, seen, missing = records(self.source, self.p, s.first, s.from), 0, nil
  local record, n = next_record(), 0 -- The source's records are numbered from 0.
  local expected = s.at - s.base == s.count and start or nil
  for copied in records(self.target, self.p, start, s.at) do
    local at = copied.offset
    local number = expected and at - s.base or seen
    if expected and at > expected then missing = missing or expected end
    expected, seen = expected and at + 1, seen + 1
    while record and n < number do record, n = next_record(), n + 1 end
    if not record or differs(self.times, record, copied) then
      local place = record and ("%.0f"):format(record.offset) or "its end"
      return ("the target's offset %.0f differs from the source at %s"):format(at, place)
    end
  end
  return nil, seen, missing or expected
end

-- The source has all records that were copied: where the target differs, and whether its own cleaning is the reason.
local function look_closer(self, target)
  local s = self.state
  local found, left, missing = difference(self, target.start)
  if found then return nil, found end
  local compacts = errors.must(self.target.topic:config())["cleanup.policy"]:find "compact"
  local is_cleaned = target.is_trimmed or target.is_thinned or compacts
  if left < s.count and is_cleaned then return { only_source = s.count - left, only_target = 0 } end
  return nil, ("%.0f records were copied, but the target has %.0f; the first missing record is at target offset %.0f"):format(
    s.count, left, missing or s.base + left)
end

local function judge(self, tick)
  local s, target = self.state, ranges.read(self, "target", tick)
  -- If this run has read all of the source, the digest of what it sent is the source's.
  if self.is_new and target.digest == s.digest then return { only_source = 0, only_target = 0 } end
  local source = ranges.read(self, "source", tick)
  if source.digest ~= target.digest and source.count == s.count and s.deleted == 0 then return look_closer(self, target) end
  return ranges.compare(self, source, target)
end

local function verify(self, tick)
  local s = self.state
  local log_end = self.target:latest(self.p, s.at)
  if log_end ~= s.at and not expired.fill(self, s.at, log_end) then
    local what = "partition %d: the target ends at offset %.0f, the copy at %.0f: another producer writes to it"
    errors.fail("corrupt", what, self.p, log_end, s.at)
  end
  local verdict, difference_found = judge(self, tick)
  if not verdict then errors.fail("corrupt", "partition %d: %s", self.p, difference_found) end
  if self.source.is_cluster then source_check.check(self) end          -- Nothing else reports a topic that was recreated during the run.
  return verdict
end

local ATTEMPTS = 3                        -- Retention can overtake a read from the log start.

--- Reads both ends of a copied partition again, and returns a verdict (ranges.lua). Fails with `corrupt` if the target is not what the
--- source has, and where. `tick` hears of each record buffer.
function compare.verify(partition, tick)
  local verdict, message, code
  for _ = 1, ATTEMPTS do
    verdict, message, code = errors.catch(verify, partition, tick)
    if code ~= "offset_out_of_range" then break end
  end
  return errors.must(verdict, message, code)
end

-- ---------------------------------------------------------------------------------------------------------------------------- offsets

local function cannot_tell(self, offset)
  local message = "partition %d: cannot map source offset %.0f to the target: both have deleted records since the copy"
  errors.fail("corrupt", message, self.p, offset)
end

-- How many of the source's records from an offset on were copied; and the one that is so many behind the first.
local function count_from(self, offset, which)
  local n, chosen = 0, nil
  for record in records(self.source, self.p, offset, self.state.from) do
    if n == which then chosen = record end
    n = n + 1
  end
  return n, chosen
end

-- The first record of the target at or above an offset; nil: none.
local function target_record(self, from)
  local next_record, _, _, reader = records(self.target, self.p, from, self.state.at)
  local record = next_record()
  if reader then reader:close() end
  return record
end

-- The offset of the target's record that has `behind` others, of those that were copied, behind it or is one of them.
local function from_the_end(self, behind)
  local s = self.state
  if s.at - s.base == s.count then return s.at - behind end
  local total, wanted = 0, nil            -- there are gaps: the power was lost once
  for at in self.target:records(self.p, target_start(self), s.at) do
    if total == s.count - behind then wanted = at end
    total = total + 1
  end
  return total == s.count and (wanted or s.at) or nil
end

-- Added tombstones and removed events spoil the counting, so this finds the first record that the
-- source has too.
local function by_content(self, offset)
  local later = {}
  for record in records(self.source, self.p, offset, self.state.from) do
    later[core.digest("", { record }, self.times)] = true
  end
  for copied in records(self.target, self.p, target_start(self), self.state.at) do
    if later[core.digest("", { copied }, self.times)] then return copied.offset end
  end
  return self.state.at
end

--- Where in the target the first record is that was copied from this offset of the source or behind it; the end, if none was. It is counted
--- from the end of the copy, and held against what is there.
function compare.translate(self, offset)
  local s = self.state
  if offset >= s.from then return s.at end
  offset = math.max(offset, self.source:earliest(self.p), s.first)
  local p = self.p
  local has_removed = self.source:has_removed_events(p) or self.target:has_removed_events(p)
  if s.deleted > 0 or has_removed then return by_content(self, offset) end
  local behind = count_from(self, offset)
  local at = from_the_end(self, behind)
  if not at then cannot_tell(self, offset) end
  local copied = target_record(self, math.max(at, target_start(self)))
  if not copied then return at end
  local _, record = count_from(self, offset, copied.offset - at)
  -- With gaps the number of the record behind is not the difference of offsets.
  if copied.offset ~= at and s.at - s.base ~= s.count then cannot_tell(self, offset) end
  if not record or differs(self.times, record, copied) then cannot_tell(self, offset) end
  return at
end

return compare
