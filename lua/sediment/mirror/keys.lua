-- Compares a partition's source and target by the latest record of each key, which compaction does
-- not change. It needs memory for the keys. Failures are raised as error objects.
local core = require "sediment.core"
local must = require("sediment.base.check").or_throw

local keys = {}

local DELETED, NOT_COPIED = 0, 1
local ROUNDS = 4

---@param partition table
---@return string|integer
local function fingerprint(partition, key, value, timestamp, headers)
  if not value then return DELETED end
  local record = { key = key, value = value, timestamp = timestamp, headers = headers }
  return core.digest("", { record }, partition.times)
end

--- Reads beyond the copied range, because compaction removes a record in favor of a newer one.
---@param partition table
---@return table<string, string|integer>, boolean? keyless
local function latest_in_source(partition)
  local source, p, state, latest = partition.source, partition.p, partition.state, {}
  local from = math.max(must(source:earliest(p)), state.first)
  local keyless
  for _ = 1, ROUNDS do
    local to = must(source:latest(p, state.from))
    if to <= from then break end
    for offset, key, value, timestamp, headers in source:records(p, from, to) do
      if key then
        latest[key] = offset >= state.from and NOT_COPIED
          or fingerprint(partition, key, value, timestamp, headers)
      else
        keyless = keyless or offset < state.from
      end
    end
    from = to
  end
  return latest, keyless
end

---@class sediment.copy.key_differences
---@field only_target table<string, integer> timestamps of the values that the source no longer has
---@field only_source table<string, true>
---@field changed table<string, true>
---@field keyless? boolean the source has records that this comparison does not cover

---@param partition table
---@return sediment.copy.key_differences
function keys.compare(partition)
  local target, p, state = partition.target, partition.p, partition.state
  local latest, keyless = latest_in_source(partition)
  local found, seen = { only_target = {}, only_source = {}, changed = {}, keyless = keyless }, {}
  local start = math.max(must(target:earliest(p)), state.base)
  for _, key, value, timestamp, headers in target:records(p, start, state.at) do
    local wanted = latest[key]
    if wanted and wanted ~= NOT_COPIED then
      seen[key] = true
      found.changed[key] = fingerprint(partition, key, value, timestamp, headers) ~= wanted or nil
    elseif key and not wanted then
      found.only_target[key] = value and timestamp
    end
  end
  for key, wanted in pairs(latest) do
    if type(wanted) == "string" and not seen[key] then found.only_source[key] = true end
  end
  return found
end

return keys
