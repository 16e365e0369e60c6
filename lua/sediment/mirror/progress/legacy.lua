-- Reads the progress of releases 0.3.0 and 0.4.0, and finds out what 0.3.0 did not save.
local position = require "sediment.topic.position"

local legacy = {}

--- Builds a position from the separate fields of a partition's line.
---@param values table the field `position` has the offset of the first mirrored record
---@return table
function legacy.source_position(values)
  local at = { offset = values.offset, floor = values.checked - 1 }
  local first, last = tonumber(values.position or ""), values.old_last
  if not (first and last) then return at end

  local list = {}
  if first < last then list[1] = { offset = first, digest = values.old_first_digest } end
  for _, sample in ipairs(position.decode_fingerprints(values.old_samples or "")) do
    if first < sample.offset and sample.offset < last then table.insert(list, sample) end
  end
  table.insert(list, { offset = last, digest = values.old_last_digest })
  at.fingerprints, at.is_from_0_3 = list, not values.old_samples
  return at
end

--- Replaces the field PARTITION:OFFSET:DIGEST:BYTES of release 0.4.0.
---@param progress table
function legacy.convert_target_position(progress)
  local p, offset, digest, bytes = (progress.old_target or ""):match "^(%d+):(%d+):(%x+):(%d+)$"
  progress.old_target = nil
  if not p then return end
  local fingerprint = { offset = tonumber(offset), digest = digest }
  progress.target_position = { offset = fingerprint.offset + 1, fingerprints = { fingerprint } }
  progress.target_partition, progress.target_bytes = tonumber(p), tonumber(bytes)
end

-- ---- release 0.3.0 ----

local function needs_target_position(target, progress)
  if not (target.is_cluster and target.source_id) then return false end
  if progress.target_position or progress.records == 0 then return false end
  for _, part in pairs(progress.partitions) do
    if part.is_from_0_3 then return true end
  end
  return false
end

-- The timestamp of the last mirrored record, or else about when it was read.
local function last_ms(source, p, part)
  local log, last = source.log, part.fingerprints[#part.fingerprints].offset
  if p >= source.count or last < log:earliest(p) or last >= log:latest(p) then
    return part.read_ms
  end
  local ms = part.read_ms
  for _, _, _, timestamp in log:records(p, last, last + 1) do ms = timestamp end
  return ms
end

local function find_own_record(session, progress, p, since_ms)
  local target = session.target
  return target:scan_uncommitted(p, function(offset, key, value, _, headers)
    if not target:is_ours(headers) then return false end
    session.target_check:adopt_record(progress, p, offset, key, value)
    return true
  end, since_ms)
end

--- Release 0.3.0 did not save where its records are in a cluster's shared topic, and an idle mirror
--- never learns that from a commit. So this searches for one. If the topic has lost all of them, it
--- returns what TargetCheck:count_lost would.
---@param session sediment.mirror.session
---@param progress sediment.mirror.progress
---@return integer?
function legacy.find_target_position(session, progress)
  local log = session.target.log
  if not needs_target_position(session.target, progress) then return nil end

  local count, has_retention_run = log:count(), false
  for p = 0, count - 1 do
    local part = progress.partitions[p]
    local since_ms = part and part.is_from_0_3 and last_ms(session.source, p, part)
    if since_ms and find_own_record(session, progress, p, since_ms) then return nil end
    if log:earliest(p) > 0 then has_retention_run = true end
  end
  if has_retention_run then return nil end

  for p = 0, count - 1 do
    if find_own_record(session, progress, p) then return nil end
  end
  return log:may_compact(0) and 0 or 1
end

return legacy
