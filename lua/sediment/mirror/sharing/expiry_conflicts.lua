-- Keeps one source's expiry from deleting another's value in a shared, compacted, local target.
-- The target's shared table knows each key's latest record.
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"

local DOUBT = "tombstones that an earlier release has written and compacted may have been "
  .. "expiries, so they have not deleted other sources' values in topic '%s'"

---@class sediment.mirror.sharing.expiry_conflicts
---@field session sediment.mirror.session
---@field old_expiries sediment.mirror.sharing.old_expiries
---@field versions table<string, string> for the chunk: where the records are that it may delete
local ExpiryConflicts = {}
ExpiryConflicts.__index = ExpiryConflicts

---@param session sediment.mirror.session
---@param old_expiries sediment.mirror.sharing.old_expiries
---@return sediment.mirror.sharing.expiry_conflicts
function ExpiryConflicts.new(session, old_expiries)
  local self = { session = session, old_expiries = old_expiries, versions = {} }
  return setmetatable(self, ExpiryConflicts)
end

local function version_of(record)
  return record and ("%d@%.0f"):format(record.partition, record.offset) or ""
end

local function check_versions(self, tx)
  local tbl = self.session.target.tbl
  for key, version in pairs(self.versions) do
    if tx:get(tbl, key) and version_of(tbl:record(key)) ~= version then
      errors.fail("resync", "another source has written a key that was about to expire")
    end
  end
end

-- Another source may write the key before the chunk commits.
local function require_version(self, key, latest)
  local chunk = self.session.chunk
  if not chunk.condition then
    self.versions = {}
    chunk.condition = function(tx) check_versions(self, tx) end
  end
  self.versions[key] = self.versions[key] or version_of(latest)
end

-- Returns the expired values and the tombstones that may be expiries, by index. The field
-- `is_expiry` of a record says that it is known to be one of those.
local function find_expiries(self, p, records, skipped)
  local found = {}
  for _, i in ipairs(records:endings(self.session.target:now())) do
    local record = not skipped[i] and records:record(i)
    if record then
      record.is_expiry = record.value ~= nil or expired.is_marked(nil, record.headers)
      local may_be_expiry = record.is_expiry
        or self.old_expiries:is_possible("source", p, record.offset, record.headers)
      if may_be_expiry then found[i] = record end
    end
  end
  return found
end

local function would_end_foreign_value(target, record, latest)
  if not latest then return false end
  if record.value and record.timestamp > latest.timestamp then return false end
  local p, offset, is_ours = latest.partition, latest.offset, false
  for _, _, _, _, headers in target.log:records(p, offset, offset + 1) do
    is_ours = target:is_ours(headers, p, offset)
  end
  return not is_ours
end

-- Returns those that would end another source's value, by index.
local function find_conflicts(self, expiries)
  local target, conflicts = self.session.target, {}
  local tbl = target:table()
  for i, record in pairs(expiries) do
    local latest = tbl:record(record.key)
    if would_end_foreign_value(target, record, latest) then
      conflicts[i] = record
    else
      require_version(self, record.key, latest)
    end
    self.session.pace(#record.key)
  end
  return conflicts
end

local function classify_unmarked(self, p, conflicts)
  local tombstones = {}
  for _, record in pairs(conflicts) do
    if record.value then self.old_expiries.has_skipped_value = true end
    if not record.is_expiry then table.insert(tombstones, record) end
  end
  if tombstones[1] then self.old_expiries:classify_in_source(p, tombstones) end
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer
---@param skipped table<integer, true>
function ExpiryConflicts:select(p, records, skipped)
  local session, target = self.session, self.session.target
  if target.is_cluster or not (target.source_id and target:is_compacted()) then return end
  local expiries = find_expiries(self, p, records, skipped)
  if not next(expiries) then return end
  local conflicts = find_conflicts(self, expiries)
  if not next(conflicts) then return end
  classify_unmarked(self, p, conflicts)

  -- Once the chunk has a record of the key, the latest value is this source's.
  local is_written = {}
  for i = 1, #records do
    local record = conflicts[i] or records:record(i)
    local key, may_be_expiry = record.key, record.is_expiry or record.is_doubtful
    if may_be_expiry and not (is_written[key] or session.chunk:has_key(key)) then
      skipped[i] = true
      if record.is_doubtful then session.warn("doubt", DOUBT:format(target.name)) end
    elseif key and not skipped[i] then
      is_written[key] = true
    end
  end
end

return ExpiryConflicts
