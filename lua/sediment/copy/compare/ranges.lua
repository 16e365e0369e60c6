-- Whether a copied partition equals its source, although either side may have been cleaned since.
local core = require "sediment.core"
local differences = require "sediment.copy.compare.keys"
local reader = require "sediment.copy.reader"
local numbers = require "sediment.base.numbers"

local ranges = {}

local MANY, MANY_BYTES = 1000, 4 * 1024 * 1024
local buffer = core.buffer()

---@class sediment.copy.side the copied range of one end, as far as that end still has it
---@field at table the end
---@field start integer
---@field to integer
---@field trimmed boolean retention has deleted a part of the range
---@field count integer
---@field digest string

---@class sediment.copy.verdict
---@field by_key? boolean only the latest record of each key was compared
---@field only_source integer records or keys that the target has cleaned away
---@field only_target integer those that the source's retention has deleted

--- Returns the number and the digest of a side's records after the first `skip`.
---@param partition table
---@param side table
---@param skip integer
---@param tick? fun(buffer: userdata)
---@return integer, string
local function digest_of(partition, side, skip, tick)
  local read = reader.filler(side.at, partition.p, side.start, math.max(side.start, side.to))
  local count, digest = 0, ("0"):rep(16)
  repeat
    buffer:clear()
    local n = read(buffer, skip > 0 and math.min(skip, MANY) or MANY, MANY_BYTES)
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
---@return sediment.copy.side
function ranges.read(partition, which, tick)
  local state, at = partition.state, partition[which]
  local first = which == "source" and state.first or state.base
  local start = math.max(at:earliest(partition.p), first)
  local side = { at = at, start = start, trimmed = start > first }
  side.to = which == "source" and state.from or state.at
  side.count, side.digest = digest_of(partition, side, 0, tick)
  return side
end

--- Retention removes a prefix, so the records that both sides still have are their last ones.
---@param partition table
---@param source sediment.copy.side
---@param target sediment.copy.side
---@return sediment.copy.verdict?
local function by_suffix(partition, source, target)
  local surplus = source.count - target.count
  local longer, shorter = source, target
  if surplus < 0 then
    longer, shorter = target, source
  end
  if surplus ~= 0 and not shorter.trimmed then return nil end
  local digest = longer.digest
  if surplus ~= 0 then digest = select(2, digest_of(partition, longer, math.abs(surplus))) end
  if digest ~= shorter.digest then return nil end
  return { only_source = math.max(surplus, 0), only_target = math.max(-surplus, 0) }
end

--- Compares the latest record of each key in the copied range.
---@param partition table
---@return sediment.copy.compare.keys
function ranges.compare_keys(partition)
  local target, p, state = partition.target, partition.p, partition.state
  return differences.find {
    source = partition.source, p = p, first = state.first, position = state.from,
    now = core.wall_ms(),
    fingerprint = function(record) return core.digest("", { record }, partition.times) end,
    scan = function(visit)
      local start = math.max(target:earliest(p), state.base)
      for offset, key, value, timestamp, headers in target:records(p, start, state.at) do
        visit(offset, key, value, timestamp, headers)
      end
    end,
  }
end

--- Tombstones that only the target has do not affect the records without a key.
---@param partition table
---@param side sediment.copy.side
---@return string
local function keyless_digest(partition, side)
  local digest, to = "", math.max(side.start, side.to)
  for _, key, value, timestamp, headers in side.at:records(partition.p, side.start, to) do
    local record = { value = value, timestamp = timestamp, headers = headers }
    if not key then digest = core.digest(digest, { record }, partition.times) end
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

---@param partition table
---@param source sediment.copy.side
---@param target sediment.copy.side
---@param deletions_pending? boolean
---@return sediment.copy.verdict?, string?
local function by_key(partition, source, target, deletions_pending)
  local found = ranges.compare_keys(partition)
  local is_explained = not found.keyless or partition.state.deleted > 0
    and keyless_digest(partition, source) == keyless_digest(partition, target)
  if not is_explained then return nil, "the records differ, and some have no key" end
  local key = next(found.changed) or next(found.deleted) or next(found.hidden)
  local how = "has another value in the target"
  if not key and not target.trimmed then
    key, how = next(found.only_source), "is missing in the target"
  end
  if not key and not source.trimmed and not deletions_pending then
    key, how = next(found.only_target), "is only in the target; if it was just deleted, copy again"
  end
  if key then return nil, ("key '%s' %s"):format(key:sub(1, 100), how) end
  return {
    by_key = true,
    only_source = size(found.only_source),
    only_target = size(found.only_target),
  }
end

--- Returns nil and the difference if cleanup does not explain it.
---@param partition table
---@param source sediment.copy.side
---@param target sediment.copy.side
---@param deletions_pending? boolean keys that only the target has are yet to be deleted there
---@return sediment.copy.verdict?, string?
function ranges.compare(partition, source, target, deletions_pending)
  local verdict = by_suffix(partition, source, target)
  if verdict then return verdict end
  local function is_compacted(side)
    return side.count < side.to - side.start and side.at:may_compact(partition.p)
  end
  if partition.state.deleted > 0 or is_compacted(source) or is_compacted(target) then
    return by_key(partition, source, target, deletions_pending)
  end
  local counts = "the source's %s up to offset %.0f differ from the target's %s"
  return nil,
    counts:format(numbers.count(source.count, "record"), source.to, numbers.grouped(target.count))
end

return ranges
