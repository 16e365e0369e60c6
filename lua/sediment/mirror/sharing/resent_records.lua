-- Keeps a source that is sent again from undoing later writes of others in a shared, compacted
-- topic. It needs memory for the keys of one partition.
local expired = require "sediment.metadata.expired"
local origins = require "sediment.mirror.sharing.origins"

local SKIPPED = "records are not sent again where the target has a later write of their key"
local RESTORED = "old keys of which topic '%s' of the target has no trace were sent again; other "
  .. "writers may have deleted them"

--- The latest writes in one partition of the target.
---@class sediment.mirror.latest_writes
---@field p integer
---@field times table<string, integer|false> by key, the timestamp of a record that must win
---@field unmarked table<string, integer> the offset of such a record, if it may be an old expiry
---@field purged_ms number an older record may have been deleted by another writer without a trace

---@class sediment.mirror.sharing.resent_records
---@field session sediment.mirror.session
---@field old_expiries sediment.mirror.sharing.old_expiries
---@field latest? sediment.mirror.latest_writes
---@field has_skipped? boolean
local ResentRecords = {}
ResentRecords.__index = ResentRecords

---@param session sediment.mirror.session
---@param old_expiries sediment.mirror.sharing.old_expiries
---@return sediment.mirror.sharing.resent_records
function ResentRecords.new(session, old_expiries)
  return setmetatable({ session = session, old_expiries = old_expiries }, ResentRecords)
end

local function read_target(self, p)
  local session, target = self.session, self.session.target
  local latest = { p = p, times = {}, unmarked = {}, purged_ms = -1 }
  -- A site is not the master of a topic that another site mirrors back to it.
  local is_mutual, has_other_writers = origins.is_mutual(session), false
  target:scan_uncommitted(p, function(offset, key, value, timestamp, headers)
    if not key then return end
    local is_foreign = not target:is_ours(headers, p, offset)
    if is_foreign then has_other_writers = true end
    local wins = (is_mutual or is_foreign) and not expired.is_marked(value, headers)
    latest.times[key], latest.unmarked[key] = wins and timestamp, nil
    if wins and not value and self.old_expiries:is_possible("target", p, offset, headers) then
      latest.unmarked[key] = offset
    end
  end)
  if has_other_writers and session.progress.recreated_ms and target:may_have_purged(p) then
    latest.purged_ms = target:tombstone_horizon()
  end
  return latest
end

local function has_later_write(self, record)
  local latest, key = self.latest, record.key
  local time = latest.times[key]
  if not time or time <= record.timestamp then return false end
  if not latest.unmarked[key] then return true end
  local tombstone = { key = key, offset = latest.unmarked[key], timestamp = time }
  return not self.old_expiries:is_expiry_in_target(latest.p, tombstone)
end

local function may_restore_deleted_key(latest, record)
  if not record.value or latest.times[record.key] ~= nil then return false end
  return record.timestamp <= latest.purged_ms
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer that is not empty
---@param skipped table<integer, true>
function ResentRecords:select(p, records, skipped)
  local session = self.session
  local replay_end = session.progress.partitions[p].replay_end
  if not replay_end or records:offset(1) >= replay_end then
    self.latest = nil
    return
  end
  if not (self.latest and self.latest.p == p) then self.latest = read_target(self, p) end

  for i = 1, #records do
    if records:offset(i) >= replay_end then return end
    local record = not skipped[i] and records:record(i)
    if record and has_later_write(self, record) then
      skipped[i] = true
      if not self.has_skipped then session.notify(SKIPPED) end
      self.has_skipped = true
    elseif record and may_restore_deleted_key(self.latest, record) then
      session.warn("revived", RESTORED:format(session.target.name))
    end
  end
end

return ResentRecords
