-- Tells the tombstones that a local topic has appended for expired keys from other deletions. They
-- have no mark, but their timestamp is the deadline of an earlier value.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local record_size = require "sediment.topic.record_size"

local must = errors.must

local expiries = {}

local FOREVER = 2 ^ 62

---@class sediment.mirror.tombstone
---@field key string
---@field offset integer
---@field timestamp integer
---@field is_expiry? boolean nil if compaction has removed the evidence
---@field is_repeated? boolean it follows another tombstone, and is not dated at a deadline
---@field headers? table[]

--- Whether a tombstone can be the expiry of a value. Some topics date it after the deadline, and a
--- tiered one may give it the value's own timestamp.
---@param config table
---@param tombstone_ms integer
---@param value { deadline: integer, timestamp: integer }
---@param now integer
---@return boolean
function expiries.is_dated_for(config, tombstone_ms, value, now)
  local is_late = config["message.timestamp.type"] == "LogAppendTime"
    or config["message.timestamp.before.max.ms"] < FOREVER
  if tombstone_ms == value.deadline then return true end
  if is_late and tombstone_ms > value.deadline then return true end
  return tombstone_ms == value.timestamp and value.deadline <= now
    and config["remote.storage.enable"] == true
end

--- Sets `is_expiry` of tombstones in a partition. It reads the whole topic, since a tombstone is
--- repeated in every partition that has had its key.
---@param log table an end; see ends.lua
---@param p integer
---@param tombstones sediment.mirror.tombstone[]
---@param pace? fun(bytes: integer)
function expiries.classify(log, p, tombstones, pace)
  local config, now, by_key, deadlines = must(log.topic:config()), core.now(log.store), {}, {}
  for _, tombstone in ipairs(tombstones) do
    by_key[tombstone.key], deadlines[tombstone.key] = by_key[tombstone.key] or {}, {}
    table.insert(by_key[tombstone.key], tombstone)
  end
  for q = 0, tombstones[1] and log:count() - 1 or -1 do
    for offset, key, value, timestamp, headers in log.topic:records { partition = q } do
      if pace then pace(record_size(key, value, headers)) end
      local its = by_key[key]
      local deadline = its and value and headers and core.deadline(headers)
      if deadline then deadlines[key][deadline] = true end
      for i = 1, its and q == p and #its or 0 do
        if offset < its[i].offset then its[i].is_repeated = not value end
        if offset < its[i].offset and value then
          local old = deadline and { deadline = deadline, timestamp = timestamp }
          its[i].is_expiry = old and expiries.is_dated_for(config, its[i].timestamp, old, now)
            or false
        end
      end
    end
  end
  local start, message, code, rewritten_end = core.bounds(log.topic, p)
  must(start, message, code)
  for _, tombstone in ipairs(tombstones) do
    if deadlines[tombstone.key][tombstone.timestamp] then
      tombstone.is_expiry, tombstone.is_repeated = true, false
    end
    if tombstone.offset >= rewritten_end then tombstone.is_expiry = tombstone.is_expiry or false end
  end
end

return expiries
