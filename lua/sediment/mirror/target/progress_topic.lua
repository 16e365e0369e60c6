-- The target's topic __sediment_mirrors, which has the progress of its mirrors (FORMAT.md).
--
-- On a cluster, a mirror first commits a claim under its transactional id. That fences its
-- predecessor and ends that one's transaction, so the progress before the claim is final.
local BackwardSearch = require "sediment.mirror.target.backward_search"
local Chunk = require "sediment.mirror.target.chunk"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local optional_limits = require "sediment.topic.optional_limits"
local scan = require("sediment.copy.reader").scan

local must = errors.must

local NAME = "__sediment_mirrors"
local TAIL_RECORDS = 1000
local MIB = 1024 * 1024
local SEGMENT_BYTES = 4 * MIB -- of a local topic, and of those that release 0.3.0 has created
-- Each commit leaves a marker, which Kafka keeps for delete.retention.ms after its record. No
-- reader needs the marker of a progress that has been replaced.
local SMALL = {
  ["delete.retention.ms"] = 10000, ["segment.bytes"] = MIB, ["min.cleanable.dirty.ratio"] = 0.1,
}
-- Brokers forget an idle transactional id, by default after a week, which fails its next commit.
local RENEW_MS = 3600 * 1000
local UNDECIDED = "another mirror with the same source id may be taking over topic '%s'"

---@class sediment.mirror.target.progress_topic
---@field target sediment.mirror.target
---@field topic any
---@field claimed? integer the offset of the claim
---@field written? integer the offset of the last record that this session has committed
---@field search? sediment.mirror.target.backward_search before the claim
---@field written_ms? number
---@field tail_from? integer the offset that `has_other_sources` has reached
local ProgressTopic = { NAME = NAME }
ProgressTopic.__index = ProgressTopic

local function kafka() return require "sediment.kafka.core" end

-- An operator's own values are retained. A mirror works without the permission for this.
local function keep_small(topic, described)
  local changes = {}
  for name, value in pairs(SMALL) do
    local config = described[name]
    if config and config.value > value then
      local is_operators = config.source == "topic" and config.value ~= SEGMENT_BYTES
      if not is_operators then changes[name] = value end
    end
  end
  pcall(optional_limits, changes, function(given) return next(given) and topic:alter(given) end)
end

--- Creates the topic if it is missing.
---@param target sediment.mirror.target
---@return sediment.mirror.target.progress_topic
function ProgressTopic.open(target)
  local config = { cleanup_policy = "compact", partitions = 1, ["segment.bytes"] = SEGMENT_BYTES }
  if target.is_cluster then
    for name, value in pairs(SMALL) do config[name] = value end
  end
  local topic = target:open_or_create(NAME, config)
  local described = must(topic:describe())
  if described["cleanup.policy"].value ~= "compact" then
    errors.fail("policy", "topic '%s' of the target needs cleanup.policy=compact", NAME)
  end
  if target.is_cluster then keep_small(topic, described) end
  return setmetatable({ target = target, topic = topic }, ProgressTopic)
end

--- Adds a record of the mirror to a chunk.
---@param chunk sediment.mirror.target.chunk
---@param suffix string of its key
---@param value string
function ProgressTopic:put(chunk, suffix, value)
  local target = self.target
  chunk:add(NAME, 0, { key = target.key .. suffix, value = value, timestamp = target:now() })
end

--- Call with the result of each commit to a cluster.
---@param written any[]
function ProgressTopic:note_commit(written)
  for i = 1, #written, 3 do
    if written[i] == NAME then
      self.written, self.written_ms = written[i + 2], core.monotonic_ms()
    end
  end
end

local function search_before(self, offset)
  return BackwardSearch.new(self.topic, self.target.is_cluster, self.target.name .. "/", offset)
end

local function search_of(self)
  return self.search or search_before(self, must(self.topic:latest(0)))
end

--- Returns the last value of a key; on a cluster, the last before the claim.
---@param suffix string
---@param key? string instead of this mirror's, of the same topic
---@return string?
function ProgressTopic:get(suffix, key)
  return search_of(self):get((key or self.target.key) .. suffix)
end

--- Returns the last progress of the topic's other mirrors, by source id.
---@return table<string, string>
function ProgressTopic:others()
  local texts = {}
  for key, text in pairs(search_of(self):all()) do
    local id = key:match "^[^/]*/([^/]*)$"
    if id and text and key ~= self.target.key then texts[id] = text end
  end
  return texts
end

--- A producer is also fenced when its transaction times out, so the claims tell whether a successor
--- has done it. Returns nil if one has, and otherwise a later offset for `owned_until`.
---@param token string identifies this mirror
---@param owned_until integer an offset up to which it had the id
---@return integer?
function ProgressTopic:check_owner(token, owned_until)
  local topic, is_taken = self.topic, false
  local from, to = math.max(owned_until + 1, must(topic:earliest(0))), must(topic:latest(0))
  local function visit(_, key, value)
    if key == self.target.key .. "/owner" and value ~= token then is_taken = true end
  end
  if from >= to then return to - 1 end
  local stable = scan(topic, 0, from, to, visit)
  if is_taken then return nil end
  if stable < to then
    local hidden = { partition = 0, from = stable, to = to, isolation = "uncommitted" }
    for offset, key, value in topic:records(hidden) do visit(offset, key, value) end
  end
  if is_taken then errors.fail("busy", UNDECIDED, self.target.name) end
  return stable - 1
end

local function commit(self, suffix, value)
  local chunk = Chunk.new()
  self:put(chunk, suffix, value)
  local done, message, code = self.target:commit(chunk)
  chunk:free()
  must(done, message, code)
end

--- Takes the transactional id, and returns the offset of the claim.
---@param token string
---@return integer?
function ProgressTopic:claim(token)
  if not self.target.is_cluster then return nil end
  commit(self, "/owner", token)
  self.claimed = self.written
  return self.claimed
end

--- Whether the progress can be read. Another mirror's open transaction may still hide it.
---@return boolean
function ProgressTopic:is_ready()
  if self.search or not self.target.is_cluster then return true end
  local claimed = assert(self.claimed)
  if must(kafka().ends(self.topic, 1, false))[1] <= claimed then return false end
  self.search = search_before(self, claimed)
  return true
end

--- Whether another source has recently written to the topic. Only the new part of the tail is read.
---@return boolean
function ProgressTopic:has_other_sources()
  local topic, prefix = self.topic, self.target.name .. "/"
  local to = must(topic:latest(0))
  local from = math.max(must(topic:earliest(0)), self.tail_from or 0, to - TAIL_RECORDS)
  local range = { partition = 0, from = from, to = to, isolation = "uncommitted" }
  local next_record, _, _, reader = topic:records(range)
  for _, key in next_record do
    local is_of_topic = key and key:sub(1, #prefix) == prefix
    if is_of_topic and key:match("^[^/]*", #prefix + 1) ~= self.target.source_id then
      if reader then reader:close() end
      return true
    end
  end
  self.tail_from = to
  return false
end

--- Keeps the transactional id from expiring. Call between steps.
---@param text string the committed progress
function ProgressTopic:renew(text)
  if not self.written or core.monotonic_ms() - self.written_ms < RENEW_MS then return end
  commit(self, "", text)
end

return ProgressTopic
