-- Detects that an input on a cluster was recreated while the job ran. A consumer that has missed
-- the deletion continues at its old offsets, and so skips the new topic's first records.
--
-- A check costs one request for a topic's id. Without ids, it fetches one record that the job had
-- read by the previous check: if that is still there, so is the topic.
local errors = require "sediment.base.errors"
local partitions = require "sediment.job.input.partitions"
local position = require "sediment.topic.position"

---@class sediment.job.recreation_check.topic
---@field handle sediment.topic
---@field id? string
---@field checked? { partition: integer, fingerprint: sediment.fingerprint } the record to fetch
---@field last? { partition: integer, fingerprint: sediment.fingerprint } the last that was read
---@field is_due? boolean it needs a check, as it does once the job has moved in it

---@class sediment.job.recreation_check
---@field topics table<string, sediment.job.recreation_check.topic>
local RecreationCheck = {}
RecreationCheck.__index = RecreationCheck

---@param handles table<string, sediment.topic>
---@param positions sediment.job.position_map they have just been checked
---@return sediment.job.recreation_check
function RecreationCheck.new(handles, positions)
  local self = setmetatable({ topics = {} }, RecreationCheck)
  for name, handle in pairs(handles) do
    local topic = { handle = handle, id = positions[name][0].topic_id }
    for p, at in pairs(positions[name]) do
      local fingerprint = at.fingerprints and at.fingerprints[1]
      if fingerprint then topic.checked = { partition = p, fingerprint = fingerprint } end
    end
    self.topics[name] = topic
  end
  return self
end

---@param name string
---@param p integer
---@param fingerprint sediment.fingerprint
function RecreationCheck:note_read(name, p, fingerprint)
  local topic = self.topics[name]
  topic.last, topic.is_due = { partition = p, fingerprint = fingerprint }, true
  topic.checked = topic.checked or topic.last
end

---@param name string
function RecreationCheck:note_move(name) self.topics[name].is_due = true end

local function is_recreated(topic)
  local id = topic.id and partitions.topic_id(topic.handle)
  if id then return position.is_other_topic(topic.id, id) end
  if not topic.checked then return false end
  local fingerprint = topic.checked.fingerprint
  local at = { offset = fingerprint.offset + 1, fingerprints = { fingerprint } }
  local p = topic.checked.partition
  local log = errors.unless("unknown_partition", partitions.log_of, topic.handle, p)
  return not log or partitions.replaced(log, at)
end

--- Lets the next check cover the idle topics too.
function RecreationCheck:include_idle()
  for _, topic in pairs(self.topics) do topic.is_due = true end
end

--- Raises `resync` if a topic was recreated.
function RecreationCheck:verify()
  for name, topic in pairs(self.topics) do
    if topic.is_due then
      if is_recreated(topic) then errors.fail("resync", partitions.RECREATED, name) end
      topic.checked, topic.is_due = topic.last or topic.checked, false
    end
  end
end

return RecreationCheck
