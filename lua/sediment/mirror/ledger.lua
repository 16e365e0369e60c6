-- The target's topic __sediment_mirrors, which has the progress of its mirrors (FORMAT.md).
-- Failures are raised as error objects.
--
-- On a cluster, a mirror first commits a claim under its transactional id. That fences its
-- predecessor and ends that one's transaction, so the progress before the claim is final.
local Chunk = require "sediment.mirror.chunk"
local call = require "sediment.admin.call"

local must = call.must

local FIRST_WINDOW = 256

---@class sediment.mirror.ledger
---@field target sediment.mirror.target
---@field topic any
---@field claimed? integer the offset of the claim
local Ledger = {}
Ledger.__index = Ledger

local NAME = "__sediment_mirrors"

--- Creates the topic if it is missing.
---@param target sediment.mirror.target
---@return sediment.mirror.ledger
function Ledger.open(target)
  local config = { cleanup_policy = "compact", partitions = 1, segment_bytes = 4 * 1024 * 1024 }
  local topic = target:open_or_create(NAME, config)
  if must(topic:config())["cleanup.policy"] ~= "compact" then
    call.fail("policy", "topic '%s' of the target needs cleanup.policy=compact", NAME)
  end
  return setmetatable({ target = target, topic = topic }, Ledger)
end

--- Adds a record of the mirror to a chunk.
---@param chunk sediment.mirror.chunk
---@param suffix string of its key
---@param value string
function Ledger:put(chunk, suffix, value)
  local target = self.target
  chunk:add(NAME, 0, { key = target.key .. suffix, value = value, timestamp = target:now() })
end

--- Returns the last value of a key.
---@param suffix string
---@param key? string instead of this mirror's
---@return string?
function Ledger:get(suffix, key)
  local topic, window = self.topic, FIRST_WINDOW
  local start, to = must(topic:earliest(0)), self.claimed or must(topic:latest(0))
  key = (key or self.target.key) .. suffix
  while to > start do
    local from, is_found, last = math.max(start, to - window), false, nil
    for _, its_key, value in topic:records { partition = 0, from = from, to = to } do
      if its_key == key then is_found, last = true, value end
    end
    if is_found then return last end
    to, window = from, window * 8
  end
end

--- A producer is also fenced when its transaction times out, so the claim tells whether a
--- successor has done it.
---@param token string identifies this mirror
---@return boolean
function Ledger:has_other_owner(token)
  return self.target.is_cluster and (self:get "/owner" or token) ~= token
end

--- Takes the transactional id.
---@param token string
function Ledger:claim(token)
  if not self.target.is_cluster then return end
  local chunk = Chunk.new()
  self:put(chunk, "/owner", token)
  self.claimed = must(self.target:commit(chunk))[3]
end

--- Whether the progress can be read. Another mirror's open transaction may still hide it.
---@return boolean
function Ledger:is_ready()
  if not self.target.is_cluster then return true end
  local reader = must(require("sediment.kafka.core").reader(self.topic, 0, self.claimed))
  local offset, message, code = reader:next()
  reader:close()
  return must(offset, message, code) ~= nil
end

return Ledger
