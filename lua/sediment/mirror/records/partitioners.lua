-- Finds out which partitioners a mirror's two sides use. A cluster has no such config, so its keys
-- must show it.
local errors = require "sediment.base.errors"
local partitioning = require "sediment.admin.partitioning"

local must = errors.must

local KEYS, RECORDS, GROWTH = 256, 5000, 1.25

---@class sediment.mirror.records.partitioners
---@field session sediment.mirror.session
---@field source? string recognized from a cluster's mirrored records
---@field is_target_new? boolean it had no records before this session's first
---@field has_begun? boolean
---@field sample sediment.key_sample
---@field seen table<string, true> its keys
---@field judged integer its size at the last attempt
---@field left integer records that may still be examined
local Partitioners = {}
Partitioners.__index = Partitioners

---@param session sediment.mirror.session
---@return sediment.mirror.records.partitioners
function Partitioners.new(session)
  return setmetatable({ session = session, sample = {}, seen = {}, judged = 0, left = RECORDS },
    Partitioners)
end

-- Tombstones also go to a key's earlier partitions, and librdkafka scatters empty keys.
local function add_keys(self, p, records)
  local sample = self.sample
  local count = math.min(#records, KEYS / 4)
  self.left = self.left - count
  for i = 1, count do
    local record = records:record(i)
    local key = record.key
    if key and key ~= "" and record.value and not self.seen[key] then
      self.seen[key], sample[#sample + 1] = true, { key = key, partition = p }
    end
  end
end

local function adopt(self)
  local target = self.session.target
  if target.is_cluster or not self.is_target_new then return end
  if self.source == target.config.partitioner then return end
  if partitioning.adopt(target.log.topic, self.source) then return end
  target.config = must(target.log.topic:config())
  self.session.notify("set partitioner=" .. self.source .. ", which wrote the keys")
end

--- Call with the records that are about to be sent. Returns whether it has learned something.
---@param p integer
---@param records any a record buffer that is not empty
---@return boolean
function Partitioners:note(p, records)
  local source, is_first = self.session.source, not self.has_begun
  if source.count == 1 then return false end
  local target = self.session.target
  if is_first and self.session.progress.records == 0 and not target.is_cluster then
    self.is_target_new = target:is_empty()
  end
  self.has_begun = true
  if not source.is_cluster or self.left <= 0 then return is_first end
  add_keys(self, p, records)
  if #self.sample <= self.judged * GROWTH then return is_first end
  self.judged = #self.sample
  self.source = partitioning.recognize(self.sample, source.count, "murmur2")
  if self.source or self.judged >= KEYS then self.left, self.sample, self.seen = 0, {}, {} end
  if self.source then adopt(self) end
  return is_first or self.source ~= nil
end

--- Returns the partitioners of the source and the target; nil for one that is unknown.
---@return string?, string?
function Partitioners:names()
  local source, target = self.session.source, self.session.target
  return self.source or not source.is_cluster and source.config.partitioner or nil,
    not target.is_cluster and target.config.partitioner or nil
end

return Partitioners
