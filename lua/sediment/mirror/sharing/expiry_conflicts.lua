-- Keeps one source's expiry from deleting another's value in a shared, compacted, local target.
-- The target's shared table knows each key's latest record.
local errors = require "sediment.base.errors"
local expiries = require "sediment.copy.expiries"
local relayed = require "sediment.mirror.relayed"
local source_header = require "sediment.metadata.source_header"

local must = errors.must

local DOUBT = "tombstones that were compacted before they were mirrored may have been expiries, so "
  .. "they have not deleted other sources' values in topic '%s'"

---@class sediment.mirror.sharing.expiry_conflicts
---@field session sediment.mirror.session
---@field state? sediment.table
---@field seen table<string, string> for the chunk: where the records are that it may delete
---@field has_skipped? boolean a value that had already expired
local Rivals = {}
Rivals.__index = Rivals

---@param session sediment.mirror.session
---@return sediment.mirror.sharing.expiry_conflicts
function Rivals.new(session) return setmetatable({ session = session, seen = {} }, Rivals) end

local function place_of(record)
  return record and ("%d@%.0f"):format(record.partition, record.offset) or ""
end

local function is_foreign(target, record)
  local is_ours, offset = false, record.offset
  for _, _, _, _, headers in target.log:records(record.partition, offset, offset + 1) do
    is_ours = target:is_ours(headers, record.partition, offset)
  end
  return not is_ours
end

-- Another source may write one of the keys before the chunk commits.
local function depend(self, key, record)
  local chunk, state = self.session.chunk, self.state --[[@as sediment.table]]
  if not chunk.condition then self.seen = {} end
  self.seen[key] = self.seen[key] or place_of(record)
  chunk.condition = chunk.condition or function(tx)
    for its_key, place in pairs(self.seen) do
      if tx:get(state, its_key) and place_of(state:record(its_key)) ~= place then
        errors.fail("resync", "another source has written a key that was about to expire")
      end
    end
  end
end

-- Returns the indexes of the expired values, and of the tombstones that may be expiries.
local function find_endings(source, records, now)
  local endings, found = records:endings(now), {}
  -- The first ttl may be more recent than the session's copy of the configs.
  local expires = endings[1]
    and (source.is_cluster or must(source.log.topic:config())["key.expiry"])
  for _, i in ipairs(endings) do
    local record = records:record(i)
    -- An expiry has no headers of its own.
    if record.value or expires and not source_header.without(record.headers) then
      table.insert(found, i)
    end
  end
  return found
end

local function classify(self, p, threats)
  local session, tombstones = self.session, {}
  for _, record in pairs(threats) do
    if record.value then self.has_skipped = true else table.insert(tombstones, record) end
  end
  if session.source.is_cluster then
    return relayed.classify(session, p, tombstones, self.has_skipped)
  end
  expiries.classify(session.source.log, p, tombstones, session.pace)
  local doubts = {}
  for _, tombstone in ipairs(tombstones) do
    if tombstone.is_expiry == nil then table.insert(doubts, tombstone) end
  end
  if doubts[1] then relayed.search_target(session.target.log, doubts, session.pace) end
end

-- Returns the records that would end another source's value, by index.
local function find_threats(self, records, endings, skipped)
  local target, threats = self.session.target, {}
  self.state = self.state or must(target.store:table(target.name, { shared = true }))
  must(self.state:update())
  for _, i in ipairs(endings) do
    local record = records:record(i)
    local latest = not skipped[i] and self.state:record(record.key)
    local is_newer = latest and not (record.value and record.timestamp > latest.timestamp)
    if is_newer and is_foreign(target, latest) then
      threats[i] = record
    elseif not skipped[i] then
      depend(self, record.key, latest)
    end
    self.session.pace(#record.key)
  end
  return threats
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer
---@param skipped table<integer, true>
function Rivals:select(p, records, skipped)
  local session = self.session
  local source, target = session.source, session.target
  local applies = target.source_id and not target.is_cluster
    and target.config["cleanup.policy"]:find "compact"
  local endings = applies and find_endings(source, records, target:now()) or {}
  if not endings[1] then return end
  local threats, written = find_threats(self, records, endings, skipped), {}
  if not next(threats) then return end
  classify(self, p, threats)
  -- Once the chunk has a record of the key, the latest value is this source's.
  for i = 1, #records do
    local threat = threats[i]
    local key = (threat or records:record(i)).key
    local may_be_expiry = threat and threat.is_expiry ~= false and not threat.is_repeated
    if may_be_expiry and not (written[key] or session.chunk:has_key(key)) then
      skipped[i] = true
      local is_certain = threat.value or threat.is_expiry
      if not is_certain then session.warn("doubt", DOUBT:format(target.name)) end
    elseif key and not skipped[i] then
      written[key] = true
    end
  end
end

function Rivals:close()
  if self.state then self.state:close() end
  self.state = nil
end

return Rivals
