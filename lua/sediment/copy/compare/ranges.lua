-- Whether a copied partition equals its source, although either side may have been cleaned since.
local core = require "sediment.core"
local compare_keys = require "sediment.copy.compare.keys"
local numbers = require "sediment.base.numbers"
local reader = require "sediment.copy.reader"

local ranges = {}

local READ_RECORDS, READ_BYTES = 1000, 4 * 1024 * 1024
local buffer = core.buffer()

---@class sediment.copy.range the copied range in one endpoint, as far as that still has it
---@field log table the endpoint
---@field start integer
---@field to integer
---@field is_trimmed boolean retention has deleted a part of the range
---@field is_thinned boolean a script or `erase` may have removed keys of it, without tombstones
---@field count integer
---@field digest string

---@class sediment.copy.verdict
---@field by_key? boolean only the latest record of each key was compared
---@field only_source integer records or keys that the target has cleaned away
---@field only_target integer those that the source has deleted without a tombstone

--- Returns the number and the digest of a range's records after the first `skip`.
---@param partition table
---@param range table
---@param skip integer
---@param tick? fun(buffer: userdata)
---@return integer, string
local function digest_of(partition, range, skip, tick)
  local read = reader.filler(range.log, partition.p, range.start, math.max(range.start, range.to))
  local count, digest = 0, ("0"):rep(16)
  repeat
    buffer:clear()
    local room = skip > 0 and math.min(skip, READ_RECORDS) or READ_RECORDS
    local n = read(buffer, room, READ_BYTES)
    if skip > 0 then
      skip = skip - n
    else
      count, digest = count + n, core.digest(digest, buffer, partition.times)
    end
    if tick then tick(buffer) end
  until n == 0
  return count, digest
end

---@param partition table
---@param which "source"|"target"
---@param tick? fun(buffer: userdata) is called with each batch of records
---@return sediment.copy.range
function ranges.read(partition, which, tick)
  local entry, log = partition.state, partition[which]
  local first, to = entry.first, entry.from
  if which == "target" then first, to = entry.base, entry.at end
  local start = math.max(log:earliest(partition.p), first)
  local range = { log = log, start = start, to = to, is_trimmed = start > first }
  range.count, range.digest = digest_of(partition, range, 0, tick)
  range.is_thinned = range.count < to - start and log:has_removed_events(partition.p)
  return range
end

--- Retention removes a prefix, so the records that both sides still have are their last ones.
---@param partition table
---@param source sediment.copy.range
---@param target sediment.copy.range
---@return sediment.copy.verdict?
local function by_suffix(partition, source, target)
  local surplus = source.count - target.count
  local longer, shorter = source, target
  if surplus < 0 then
    longer, shorter = target, source
  end
  if surplus ~= 0 and not shorter.is_trimmed then return nil end
  local digest = longer.digest
  if surplus ~= 0 then digest = select(2, digest_of(partition, longer, math.abs(surplus))) end
  if digest ~= shorter.digest then return nil end
  return { only_source = math.max(surplus, 0), only_target = math.max(-surplus, 0) }
end

--- Compares the latest record of each key in the copied range.
---@param partition table
---@return sediment.copy.key_differences
function ranges.compare_keys(partition)
  local target, p, entry = partition.target, partition.p, partition.state
  return compare_keys.find {
    source = partition.source, p = p, first = entry.first, offset = entry.from,
    now = core.wall_ms(),
    digest = function(record) return core.digest("", { record }, partition.times) end,
    scan = function(visit)
      local start = math.max(target:earliest(p), entry.base)
      for offset, key, value, timestamp, headers in target:records(p, start, entry.at) do
        visit(offset, key, value, timestamp, headers)
      end
    end,
  }
end

--- Tombstones that only the target has do not affect the records without a key.
---@param partition table
---@param range sediment.copy.range
---@return string
local function keyless_digest(partition, range)
  local digest, to = "", math.max(range.start, range.to)
  for record in reader.records(range.log, partition.p, range.start, to) do
    if not record.key then digest = core.digest(digest, { record }, partition.times) end
  end
  return digest
end

---@param map table
---@return integer
local function size(map)
  local n = 0
  for _ in pairs(map) do
    n = n + 1
  end
  return n
end

local function has_same_keyless_records(partition, source, target)
  local is_thinned = source.is_thinned or target.is_thinned
  -- The sides then begin at different records, and the gaps hide which ones correspond.
  if is_thinned and (source.is_trimmed or target.is_trimmed) then return true end
  if partition.state.deleted == 0 and not is_thinned then return false end
  return keyless_digest(partition, source) == keyless_digest(partition, target)
end

-- Returns a key that cleanup does not explain, and how it differs.
local function find_unexplained(found, source, target, deletions_pending)
  local key = next(found.changed) or next(found.deleted) or next(found.hidden)
  if key then return key, "has another value in the target" end
  key = next(found.only_source)
  local may_be_missing = target.is_trimmed or target.is_thinned
  if key and not may_be_missing then return key, "is missing in the target" end
  if source.is_trimmed or source.is_thinned or deletions_pending then return nil end
  return next(found.only_target), "is only in the target; if it was just deleted, copy again"
end

local function by_key(partition, source, target, deletions_pending)
  local found = ranges.compare_keys(partition)
  if found.keyless and not has_same_keyless_records(partition, source, target) then
    return nil, "the records differ, and some have no key"
  end
  local key, how = find_unexplained(found, source, target, deletions_pending)
  if key then return nil, ("key '%s' %s"):format(key:sub(1, 100), how) end
  return {
    by_key = true,
    only_source = size(found.only_source),
    only_target = size(found.only_target),
  }
end

--- Returns nil and the difference if cleanup does not explain it.
---@param partition table
---@param source sediment.copy.range
---@param target sediment.copy.range
---@param deletions_pending? boolean keys that only the target has are yet to be deleted there
---@return sediment.copy.verdict?, string?
function ranges.compare(partition, source, target, deletions_pending)
  local verdict = by_suffix(partition, source, target)
  if verdict then return verdict end
  local function is_compacted(range)
    return range.count < range.to - range.start and range.log:may_compact(partition.p)
  end
  if partition.state.deleted > 0 or is_compacted(source) or is_compacted(target) then
    return by_key(partition, source, target, deletions_pending)
  end
  local counts = "the source's %s up to offset %.0f differ from the target's %s"
  return nil,
    counts:format(numbers.count(source.count, "record"), source.to, numbers.grouped(target.count))
end

return ranges
