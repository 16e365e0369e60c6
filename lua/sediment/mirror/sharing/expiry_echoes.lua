-- Keeps a site from returning the expiry of a cluster's own value. The cluster may have renewed the
-- key since, and a mirror cannot check that as rivals.lua does in a local target. The value has its
-- deadline there too, so it needs no tombstone.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local expiries = require "sediment.copy.expiries"
local record_size = require "sediment.topic.record_size"
local source_header = require "sediment.metadata.source_header"

local must = errors.must

---@class sediment.mirror.returns.partition
---@field position integer up to which the source has been read
---@field values table<string, { deadline: integer, timestamp: integer, id: string }> mirrored ones

---@class sediment.mirror.sharing.expiry_echoes
---@field session sediment.mirror.session
---@field echoes sediment.mirror.sharing.echoes
---@field partitions table<integer, sediment.mirror.returns.partition>
local Returns = {}
Returns.__index = Returns

---@param session sediment.mirror.session
---@param echoes sediment.mirror.sharing.echoes
---@return sediment.mirror.sharing.expiry_echoes
function Returns.new(session, echoes)
  return setmetatable({ session = session, echoes = echoes, partitions = {} }, Returns)
end

-- Returns the indexes of the tombstones without headers by offset, and the last such offset.
local function find_tombstones(records)
  local indexes, last = {}, nil
  for _, i in ipairs(records:endings(0)) do
    local record = records:record(i)
    if not (record.value or record.headers) then indexes[record.offset], last = i, record.offset end
  end
  return indexes, last
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer that is not empty
---@param skipped table<integer, true>
function Returns:select(p, records, skipped)
  local session = self.session
  if not (session.progress.mutual and session.target.is_cluster) or session.source.is_cluster then
    return
  end
  local log, indexes, last = session.source.log, find_tombstones(records)
  local config = last and must(log.topic:config())
  if not (config and config["key.expiry"]) then return end
  -- The value may precede this session, so the first call reads the partition from its start.
  local known = self.partitions[p]
  if not known or known.position > records:offset(1) then known = { position = 0, values = {} } end
  self.partitions[p] = nil -- A failure leaves `known` between two positions.
  local from, now = math.max(known.position, log:earliest(p)), core.now(log.store)
  for offset, key, value, timestamp, headers in log:records(p, from, math.max(from, last + 1)) do
    session.pace(record_size(key, value, headers))
    local old = indexes[offset] and known.values[key]
    local is_expiry = old and expiries.is_dated_for(config, timestamp, old, now)
    if is_expiry and self.echoes:find { [old.id] = true }[old.id] then
      skipped[indexes[offset]] = true
    end
    local id = value and headers and source_header.id(headers)
    local deadline = id and core.deadline(headers)
    local mirrored = deadline and { deadline = deadline, timestamp = timestamp, id = id }
    if key then known.values[key] = mirrored or nil end
  end
  known.position, self.partitions[p] = last + 1, known
end

return Returns
