-- Asks topic/unmarked_expiries.lua about tombstones that an earlier release may have written. It
-- reads a side only when there is such a tombstone, and then keeps its index for the session.
local errors = require "sediment.base.errors"
local source_header = require "sediment.metadata.source_header"
local unmarked = require "sediment.topic.unmarked_expiries"

---@class sediment.mirror.sharing.old_expiries
---@field session sediment.mirror.session
---@field indexes table<"source"|"target", sediment.unmarked_index>
---@field has_skipped_value? boolean an expired value was not sent, so the target cannot show it
local OldExpiries = {}
OldExpiries.__index = OldExpiries

---@param session sediment.mirror.session
---@return sediment.mirror.sharing.old_expiries
function OldExpiries.new(session)
  return setmetatable({ session = session, indexes = {} }, OldExpiries)
end

--- Whether a tombstone can be such an expiry at all.
---@param role "source"|"target"
---@param p integer
---@param offset integer
---@param headers? table[]
---@return boolean
function OldExpiries:is_possible(role, p, offset, headers)
  if source_header.without(headers) then return false end
  local log = self.session[role].log
  if log.is_cluster then return true end
  if not unmarked.are_possible(log.topic, p, offset) then return false end
  -- The first ttl may be more recent than the session's copy of the configs.
  return role == "target" or errors.must(log.topic:config())["key.expiry"]
end

local function updated_index(self, role)
  local log = self.session[role].log
  self.indexes[role] = self.indexes[role] or unmarked.index(log.topic, log.is_cluster)
  self.indexes[role]:update(math.huge, self.session.pace)
  return self.indexes[role]
end

local function covering_index(self, role, p, offset)
  local index = self.indexes[role]
  if index and index:covers(p, offset) then return index end
  return updated_index(self, role)
end

-- Reading a cluster is a download. Most of its tombstones without a source id are from its own
-- producers, which append no expiries.
local function is_worth_reading_source(self, tombstone)
  local session = self.session
  if not session.source.is_cluster or self.has_skipped_value then return true end
  local has_deadlines = self.indexes.target.size > 0 or session.target.config["key.expiry"]
  return has_deadlines and source_header.id(tombstone.headers) ~= nil
end

--- Sets `is_expiry` of the source's tombstones, and `is_doubtful` if compaction has removed the
--- evidence. The target must be local.
---@param p integer
---@param tombstones table[] records for which `is_possible` is true
function OldExpiries:classify_in_source(p, tombstones)
  local in_target, is_local = updated_index(self, "target"), not self.session.source.is_cluster
  for _, tombstone in ipairs(tombstones) do
    tombstone.is_expiry = in_target:is_expiry(tombstone)
    if not tombstone.is_expiry and is_worth_reading_source(self, tombstone) then
      tombstone.is_expiry = self:is_expiry_in_source(p, tombstone)
      if is_local and not tombstone.is_expiry then
        tombstone.is_doubtful = self.indexes.source:is_doubtful(p, tombstone)
      end
    end
  end
end

--- Whether a tombstone of the source is an expiry that the source itself shows.
---@param p integer
---@param tombstone { key: string, offset: integer, timestamp: integer }
---@return boolean
function OldExpiries:is_expiry_in_source(p, tombstone)
  return covering_index(self, "source", p, tombstone.offset):is_expiry(tombstone)
end

--- Whether a tombstone of the target is an expiry.
---@param p integer
---@param tombstone { key: string, offset: integer, timestamp: integer }
---@return boolean
function OldExpiries:is_expiry_in_target(p, tombstone)
  if covering_index(self, "target", p, tombstone.offset):is_expiry(tombstone) then return true end
  if self.session.source.is_cluster then return false end
  -- The source may still have the value that the target has compacted away.
  return (self.indexes.source or updated_index(self, "source")):is_expiry(tombstone)
end

return OldExpiries
