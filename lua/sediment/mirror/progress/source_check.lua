-- Whether a mirror's source is still the log that its progress describes. It combines the results
-- of topic/position.lua for all partitions, and decides when a running mirror checks again.
local Progress = require "sediment.mirror.progress"
local core = require "sediment.core"
local position = require "sediment.topic.position"
local reader = require "sediment.copy.reader"

-- Each fingerprint can cost the download of a batch.
local FINGERPRINTS_PER_TOPIC = 4
local AWAY_MS, AWAITED_MS, ROUTINE_MS = 2000, 2000, 3600000
local IDLE_MS, IDLE_POLLS = 8000, 8 -- The pauses between polls grow with the partitions.

---@alias sediment.mirror.source_verdict
---| "same"
---| "unknown" # the last mirrored record of a partition has left the log
---| "imported" # it has another id, and the same records as far as they could be compared
---| "undone" # a local source has lost its last records, and has no others at their offsets
---| "emptied" # a cluster without topic ids has deleted all records that could identify it
---| "rewound" # it may have other records after some that were mirrored
---| "replaced"

---@class sediment.mirror.source_check
---@field session sediment.mirror.session
---@field source sediment.mirror.source
---@field compared_ms number when the fingerprints were last compared
---@field polled_ms number when an idle cluster was last asked
---@field redated? string the last result of Source:redated_offsets
local SourceCheck = {}
SourceCheck.__index = SourceCheck

---@param session sediment.mirror.session
---@return sediment.mirror.source_check
function SourceCheck.new(session)
  return setmetatable({
    session = session, source = session.source, compared_ms = core.monotonic_ms(), polled_ms = 0,
  }, SourceCheck)
end

-- How many to compare in each partition, with that of the last record.
local function fingerprint_limit(source)
  if source.is_cluster then return 1 + math.ceil(FINGERPRINTS_PER_TOPIC / source.count) end
  -- A tier's records would have to be downloaded, and a local topic has an id.
  if source.config["remote.storage.enable"] then return 1 end
  return 1 + FINGERPRINTS_PER_TOPIC
end

-- The topic id is left out, because a mirror must also know whether the last record is there.
local function check_partition(source, p, part)
  if p >= source.count then return "replaced" end
  local log = reader.position_log(source.log, p, part.offset, true)
  log.may_have_gaps = source.is_compacted or not source.is_cluster -- A power failure leaves a gap.
  return position.check(part, log, fingerprint_limit(source))
end

-- ---- when a session begins ----

-- Whether retention explains why the last mirrored record is gone. Release 0.3.0 saved no time.
local function has_expired(source, part)
  local retention_ms = source.config["retention.ms"]
  return retention_ms >= 0 and core.wall_ms() - (part.last_ms or 0) >= retention_ms
end

-- Returns a verdict for a partition that lacks its last mirrored record without a known cause.
local function explain_missing(source, progress, p, part)
  local log = source.log
  if not source.is_cluster then
    local is_gap = Progress.last(part).offset >= log:earliest(p)
    if is_gap and not log:may_compact(p) then return "undone" end
    return nil
  end
  if source.is_compacted or has_expired(source, part) then return nil end
  if progress.source_topic_id and source.topic_id then return nil end
  if log:earliest(p) > part.offset then return nil end -- That is reported as a loss.
  return "emptied"
end

-- Returns the set of the partitions' verdicts.
local function check_partitions(source, progress)
  local found = {}
  for p, part in pairs(progress.partitions) do
    local verdict = check_partition(source, p, part)
    if verdict ~= "unknown" then
      found[verdict] = true
    elseif Progress.last(part) then
      found.unknown = true
      local reason = explain_missing(source, progress, p, part)
      if reason then found[reason] = true end
    end
  end
  return found
end

-- An import gives the same records another id, but so does loading a corrected file.
local function compare_import(self, progress, found)
  if not found.same or found.replaced or found.rewound then return "replaced" end
  if self.source.is_compacted then return "unknown" end
  local verdict = "same"
  for p, part in pairs(progress.partitions) do
    if Progress.last(part) then
      local has_all = self.source:has_all_records(p, part, self.session.pace)
      if has_all == false then return "replaced" end
      if has_all == nil then verdict = "imported" end
    end
  end
  return verdict
end

local function is_rewound(source, progress, found)
  if found.rewound then return true end
  if source.is_cluster then return found.replaced and found.same end
  -- A restored backup keeps the id.
  local is_other_backup = source.origin ~= progress.origin
  return found.replaced or found.unknown and is_other_backup
end

--- Compares the source with a progress.
---@param progress sediment.mirror.progress
---@return sediment.mirror.source_verdict
function SourceCheck:compare(progress)
  local source = self.source
  local is_same_store = source.id == progress.id
  if is_same_store and not source:has_id_of(progress) then return "replaced" end

  local found = check_partitions(source, progress)
  if not is_same_store then return compare_import(self, progress, found) end
  if is_rewound(source, progress, found) then return "rewound" end
  if found.replaced then return "replaced" end
  if found.emptied and not found.same then return "emptied" end
  if found.undone then return "undone" end
  return found.unknown and "unknown" or "same"
end

-- ---- while a session runs ----

local function is_poll_due(self)
  local session, now = self.session, core.monotonic_ms()
  if core.wall_ms() - session.moved_ms < IDLE_MS then return false end
  if now - self.polled_ms < math.max(IDLE_MS, IDLE_POLLS * session.pause_ms) then return false end
  self.polled_ms = now
  return true
end

-- Without topic ids: whether the topic could have been recreated since the last pass.
local function may_be_recreated(self)
  local session, now = self.session, core.monotonic_ms()
  if now - session.stepped_ms >= AWAY_MS + session.pause_ms then return true end
  if session.is_awaited and now - self.compared_ms >= AWAITED_MS then return true end
  if not is_poll_due(self) then return false end
  local before = self.redated
  self.redated = self.source:redated_offsets(session.progress, session.moved_ms)
  return self.redated ~= "" and self.redated ~= before
end

local function has_same_fingerprints(self)
  for p, part in pairs(self.session.progress.partitions) do
    local verdict = check_partition(self.source, p, part)
    if verdict == "replaced" or verdict == "rewound" then return false end
  end
  self.compared_ms = core.monotonic_ms()
  return true
end

--- Call at the start of each pass. Returns false if a new session must compare the source.
---@param ends integer[] of the pass
---@return boolean
function SourceCheck:is_unchanged(ends)
  local session, source = self.session, self.source
  local is_shorter, is_longer = false, false
  for i, log_end in ipairs(ends) do
    local offset = Progress.offset(session.progress, i - 1)
    if log_end < offset then is_shorter = true end
    if log_end > offset then is_longer = true end
  end
  if not source.is_cluster then return not is_shorter end

  if source.topic_id then
    -- Records of a new topic must not be committed under the old id, or they would be sent twice.
    local must_ask = is_shorter or is_longer or session.is_awaited or is_poll_due(self)
    if must_ask and position.is_other_topic(source.topic_id, source.log:id()) then return false end
  elseif may_be_recreated(self) then
    return has_same_fingerprints(self)
  end
  -- A cluster's stable end is also lower after a leader change, so the records decide.
  local is_due = is_shorter or core.monotonic_ms() - self.compared_ms >= ROUTINE_MS
  return not is_due or has_same_fingerprints(self)
end

--- Call with the duration of each step. Otherwise a slow link would carry the last batches again
--- after each pass.
---@param ms number
function SourceCheck:postpone(ms) self.compared_ms = self.compared_ms + ms end

return SourceCheck
