-- Finds out which partitioner has placed the keys of a source on a cluster, which has no such
-- config, and gives it to a new local target.
local partitioning = require "sediment.admin.topics.partitioning"

local MAX_KEYS, MAX_RECORDS, GROWTH = 256, 5000, 1.25

---@class sediment.mirror.records.partitioners
---@field session sediment.mirror.session
---@field recognized? string
---@field is_target_new? boolean it is local, and had no records before this session's first
---@field sample sediment.key_sample
---@field is_sampled table<string, true> by key
---@field tried_size integer of the sample at the last attempt
---@field records_left integer that may still be examined
local Partitioners = {}
Partitioners.__index = Partitioners

---@param session sediment.mirror.session
---@return sediment.mirror.records.partitioners
function Partitioners.new(session)
  return setmetatable({
    session = session, sample = {}, is_sampled = {}, tried_size = 0, records_left = MAX_RECORDS,
  }, Partitioners)
end

local function add_keys(self, p, records)
  local count = math.min(#records, MAX_KEYS / 4)
  self.records_left = self.records_left - count
  for i = 1, count do
    local record = records:record(i)
    -- Tombstones also go to a key's earlier partitions, and librdkafka scatters empty keys.
    local key = record.value and record.key
    if key and key ~= "" and not self.is_sampled[key] then
      self.is_sampled[key] = true
      table.insert(self.sample, { key = key, partition = p })
    end
  end
end

local function is_target_new(session)
  if session.target.is_cluster or session.progress.records > 0 then return false end
  return session.target:is_empty()
end

local function give_to_target(self)
  local target = self.session.target
  if not self.is_target_new or self.recognized == target.config.partitioner then return end
  local warning = partitioning.adopt(target.log.topic, self.recognized)
  if warning then return end
  target:read_config()
  self.session.notify("set partitioner=" .. self.recognized .. ", which wrote the keys", "info")
end

--- Call with the records that are about to be sent. Returns true when it recognizes it.
---@param p integer
---@param records any a record buffer that is not empty
---@return boolean
function Partitioners:note(p, records)
  local source = self.session.source
  if not source.is_cluster or source.count == 1 or self.records_left <= 0 then return false end
  if self.is_target_new == nil then self.is_target_new = is_target_new(self.session) end
  add_keys(self, p, records)
  if #self.sample <= self.tried_size * GROWTH then return false end

  self.tried_size = #self.sample
  self.recognized = partitioning.recognize(self.sample, source.count, "murmur2")
  if self.recognized or self.tried_size >= MAX_KEYS then
    self.records_left, self.sample, self.is_sampled = 0, {}, {}
  end
  if not self.recognized then return false end
  give_to_target(self)
  return true
end

local function configured(side)
  if side.is_cluster then return nil end
  return side.config.partitioner
end

--- Returns the partitioners of the source and the target; nil for one that is unknown.
---@return string?, string?
function Partitioners:names()
  return self.recognized or configured(self.session.source), configured(self.session.target)
end

return Partitioners
