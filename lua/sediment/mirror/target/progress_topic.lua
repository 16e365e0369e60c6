-- The target's topic __sediment_mirrors, which has the progress of its mirrors (FORMAT.md).
--
-- On a cluster, a mirror first commits a claim under its transactional id. That fences its
-- predecessor and ends that one's transaction, so the progress before the claim is final.
local Chunk = require "sediment.mirror.target.chunk"
local History = require "sediment.mirror.target.backward_search"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local must = errors.must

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
---@field history? sediment.mirror.target.backward_search before the claim
---@field written_ms? number
local Ledger = {}
Ledger.__index = Ledger

local NAME = "__sediment_mirrors"

local function kafka() return require "sediment.kafka.core" end

-- An operator's own values are retained. A mirror works without the permission for this.
local function keep_small(topic, described)
  local changes = {}
  for name, value in pairs(SMALL) do
    local config = described[name]
    local is_ours = config and (config.source ~= "topic" or config.value == SEGMENT_BYTES)
    if is_ours and config.value > value then changes[name] = value end
  end
  if next(changes) then pcall(topic.alter, topic, changes) end
end

--- Creates the topic if it is missing.
---@param target sediment.mirror.target
---@return sediment.mirror.target.progress_topic
function Ledger.open(target)
  local config = { cleanup_policy = "compact", partitions = 1, ["segment.bytes"] = SEGMENT_BYTES }
  for name, value in pairs(target.is_cluster and SMALL or {}) do config[name] = value end
  local topic = target:open_or_create(NAME, config)
  local described = must(topic:describe())
  if described["cleanup.policy"].value ~= "compact" then
    errors.fail("policy", "topic '%s' of the target needs cleanup.policy=compact", NAME)
  end
  if target.is_cluster then keep_small(topic, described) end
  return setmetatable({ target = target, topic = topic }, Ledger)
end

--- Adds a record of the mirror to a chunk.
---@param chunk sediment.mirror.target.chunk
---@param suffix string of its key
---@param value string
function Ledger:put(chunk, suffix, value)
  local target = self.target
  chunk:add(NAME, 0, { key = target.key .. suffix, value = value, timestamp = target:now() })
end

--- Call with the first result of each commit to a cluster.
---@param written? any[]
function Ledger:note_commit(written)
  for i = 1, written and #written or 0, 3 do
    if written and written[i] == NAME then
      self.written, self.written_ms = written[i + 2], core.monotonic_ms()
    end
  end
end

local function history_before(self, offset)
  return History.new(self.topic, self.target.is_cluster, self.target.name .. "/", offset)
end

--- Returns the last value of a key; on a cluster, the last before the claim.
---@param suffix string
---@param key? string instead of this mirror's, of the same topic
---@return string?
function Ledger:get(suffix, key)
  local history = self.history or history_before(self, must(self.topic:latest(0)))
  return history:get((key or self.target.key) .. suffix)
end

--- A producer is also fenced when its transaction times out, so the claims tell whether a successor
--- has done it. Returns false if one has, and otherwise a later offset for `owned`.
---@param token string identifies this mirror
---@param owned integer an offset up to which it had the id
---@return integer|false
function Ledger:check_owner(token, owned)
  local topic, is_taken = self.topic, false
  local from, to = math.max(owned + 1, must(topic:earliest(0))), must(topic:latest(0))
  local function visit(key, value)
    if key == self.target.key .. "/owner" and value ~= token then is_taken = true end
  end
  local stable = from < to and History.scan(topic, from, to, visit) or to
  if is_taken then return false end
  if stable < to then
    local hidden = { partition = 0, from = stable, to = to, isolation = "uncommitted" }
    for _, key, value in topic:records(hidden) do visit(key, value) end
  end
  if is_taken then errors.fail("busy", UNDECIDED, self.target.name) end
  return stable - 1
end

local function commit(self, suffix, value)
  local chunk = Chunk.new()
  self:put(chunk, suffix, value)
  local done, message, code = self.target:commit(chunk)
  chunk:clear(true)
  must(done, message, code)
end

--- Takes the transactional id, and returns the offset of the claim.
---@param token string
---@return integer?
function Ledger:claim(token)
  if not self.target.is_cluster then return nil end
  commit(self, "/owner", token)
  self.claimed = self.written
  return self.claimed
end

--- Whether the progress can be read. Another mirror's open transaction may still hide it.
---@return boolean
function Ledger:is_ready()
  if self.history or not self.target.is_cluster then return true end
  local claimed = assert(self.claimed)
  if must(kafka().ends(self.topic, 1, false))[1] <= claimed then return false end
  self.history = history_before(self, claimed)
  return true
end

--- Keeps the transactional id from expiring. Call between steps.
---@param text string the committed progress
function Ledger:renew(text)
  if not self.written or core.monotonic_ms() - self.written_ms < RENEW_MS then return end
  commit(self, "", text)
end

return Ledger
