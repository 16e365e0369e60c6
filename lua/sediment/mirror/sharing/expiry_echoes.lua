-- Keeps a site from sending a cluster the expiry of the cluster's own value. The cluster may have
-- renewed the key since, and a mirror cannot check that as expiry_conflicts.lua does in a local
-- target. The value has its deadline there too, so it needs no tombstone.
local core = require "sediment.core"
local expired = require "sediment.metadata.expired"
local record_size = require "sediment.topic.record_size"
local source_header = require "sediment.metadata.source_header"

--- Where the values with a deadline in one partition of the source have come from.
---@class sediment.mirror.value_origins
---@field offset integer up to which the partition has been read
---@field ids table<string, string> by key, the source id of a value that was mirrored there

---@class sediment.mirror.sharing.expiry_echoes
---@field session sediment.mirror.session
---@field echoes sediment.mirror.sharing.echoes
---@field old_expiries sediment.mirror.sharing.old_expiries
---@field origins table<integer, sediment.mirror.value_origins> by partition
local ExpiryEchoes = {}
ExpiryEchoes.__index = ExpiryEchoes

---@param session sediment.mirror.session
---@param echoes sediment.mirror.sharing.echoes
---@param old_expiries sediment.mirror.sharing.old_expiries
---@return sediment.mirror.sharing.expiry_echoes
function ExpiryEchoes.new(session, echoes, old_expiries)
  local self = { session = session, echoes = echoes, old_expiries = old_expiries, origins = {} }
  return setmetatable(self, ExpiryEchoes)
end

local function is_expiry(self, p, record)
  if expired.is_marked(record.value, record.headers) then return true end
  if record.value or record.headers then return false end
  local old_expiries = self.old_expiries
  return old_expiries:is_possible("source", p, record.offset)
    and old_expiries:is_expiry_in_source(p, record)
end

-- Returns the indexes of the expiries by offset, and the last such offset.
local function find_expiries(self, p, records)
  local indexes, last = {}, nil
  for _, i in ipairs(records:endings(0)) do
    local record = records:record(i)
    if is_expiry(self, p, record) then indexes[record.offset], last = i, record.offset end
  end
  return indexes, last
end

local function origin_of(value, headers)
  if not (value and headers and core.deadline(headers)) then return nil end
  return source_header.id(headers)
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer that is not empty
---@param skipped table<integer, true>
function ExpiryEchoes:select(p, records, skipped)
  local session, log = self.session, self.session.source.log
  if log.is_cluster or not (session.target.is_cluster and session.progress.mutual) then return end
  local indexes, last = find_expiries(self, p, records)
  if not last then return end

  -- The value may precede this session, so the first call reads the partition from its start.
  local origins = self.origins[p]
  if not origins or origins.offset > records:offset(1) then origins = { offset = 0, ids = {} } end
  self.origins[p] = nil -- A failure leaves them between two offsets.
  local from = math.max(origins.offset, log:earliest(p))
  for offset, key, value, _, headers in log:records(p, from, math.max(from, last + 1)) do
    session.pace(record_size(key, value, headers))
    local id = indexes[offset] and origins.ids[key]
    if id and self.echoes:find({ [id] = true })[id] then skipped[indexes[offset]] = true end
    if key then origins.ids[key] = origin_of(value, headers) end
  end
  origins.offset = last + 1
  self.origins[p] = origins
end

return ExpiryEchoes
