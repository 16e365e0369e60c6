-- Keeps a source that is sent again from undoing later writes of others in a shared, compacted
-- topic. It needs memory for the keys of one partition.
local core = require "sediment.core"
local origins = require "sediment.mirror.sharing.origins"
local record_size = require "sediment.topic.record_size"

local SKIPPED = "records are not sent again where the target has a later write of their key"
local EXPIRED = "keys were not sent again, because topic '%s' of the target has later tombstones; "
  .. "those may have been expiries of earlier values"
local REVIVED = "old keys of which topic '%s' of the target has no trace were sent again; other "
  .. "writers may have deleted them"

---@class sediment.mirror.sharing.resent_records
---@field session sediment.mirror.session
---@field p? integer the partition that `times` describes
---@field times? table<string, integer|false> by key, the timestamp of a record that must win
---@field unexplained? table<string, true> the keys whose tombstone may be the target's own expiry
---@field purged_ms? number an older record may have been deleted by another writer without a trace
local Replay = {}
Replay.__index = Replay

---@param session sediment.mirror.session
---@return sediment.mirror.sharing.resent_records
function Replay.new(session) return setmetatable({ session = session }, Replay) end

local function load(self, p)
  local session, times, deadlines, is_shared = self.session, {}, {}, false
  local target, is_mutual, unexplained = session.target, origins.is_mutual(session), {}
  target:scan_uncommitted(p, function(offset, key, value, timestamp, headers)
    session.pace(record_size(key, value, headers))
    if not key then return end
    local is_ours, had = target:is_ours(headers, p, offset), times[key]
    -- A site is not the master of a topic that another site mirrors back to it.
    local wins = (is_mutual or not is_ours) and (value or timestamp ~= deadlines[key])
    times[key], is_shared = wins and timestamp, is_shared or not is_ours
    unexplained[key] = not (value or headers) and had == nil and target.config["key.expiry"] or nil
    deadlines[key] = value and headers and core.deadline(headers) or not value and deadlines[key]
      or nil
  end)
  local may_be_purged = is_shared and session.progress.recreated_ms
    and (target.log:purge_floor(p) or 0) >= 0
  self.purged_ms = may_be_purged and target:now() - target.config["delete.retention.ms"] or nil
  self.p, self.times, self.unexplained = p, times, unexplained
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer that is not empty
---@param skipped table<integer, true>
function Replay:select(p, records, skipped)
  local session = self.session
  local to = session.progress.partitions[p].replay_end
  if not to or records:offset(1) >= to then
    self.p, self.times, self.unexplained = nil, nil, nil
    return
  end
  if self.p ~= p then load(self, p) end
  for i = 1, #records do
    local record = records:record(i)
    local time = record.offset < to and not skipped[i] and self.times[record.key]
    if time and self.unexplained[record.key] and core.deadline(record.headers or {}) == time then
      self.times[record.key] = false
    elseif time and time > record.timestamp then
      skipped[i] = true
      if record.value and self.unexplained[record.key] then
        session.warn("expired", EXPIRED:format(session.target.name))
      end
      if not self.has_skipped then session.notify(SKIPPED) end
      self.has_skipped = true
    elseif time == nil and record.value and record.timestamp <= (self.purged_ms or -1) then
      session.warn("revived", REVIVED:format(session.target.name))
    end
  end
end

return Replay
