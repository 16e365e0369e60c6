-- Publishes a mirror's status in a local store, for its metrics. In the source, the same commits
-- are the mirror's position, which `retention.groups` waits for.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local hex = require("sediment.base.bytes").hex
local mirror_status = require "sediment.admin.mirror_status"
local offsets = require "sediment.local.offsets"

local must = errors.must

---@class sediment.mirror.engine.status
---@field store any
---@field role "source"|"target"
---@field group string
---@field topic string
---@field peer string
---@field source_id string
---@field home string
---@field commits table
local Reporter = {}
Reporter.__index = Reporter

---@param store any
---@param role "source"|"target"
---@param settings sediment.mirror.settings
---@return sediment.mirror.engine.status
function Reporter.new(store, role, settings)
  local is_source = role == "source"
  local group = is_source and settings.name or settings.name .. ".status"
  local peer = is_source and mirror_status.peer(settings.target.path, settings.target_topic)
    or mirror_status.peer(settings.source.path, settings.topic)
  return setmetatable({
    store = store, role = role, group = group, topic = is_source and settings.topic or settings.target_topic,
    peer = peer, commits = offsets.of_group(store, group),
    source_id = settings.source_id or "", home = mirror_status.home(settings[role].path),
  }, Reporter)
end

--- Returns the last status, if any. Raises an error object if consumers use the group.
---@return sediment.mirror_status?
function Reporter:read()
  local topic = self.store:topic(self.topic)
  local commit = topic and must(self.commits:get(self.topic, 0, core.topic_id(topic)))
  local status = commit and mirror_status.decode(commit.metadata)
  if commit and not status then
    errors.fail("exists", "group '%s' belongs to consumers; give the mirror another name",
      self.group)
  end
  return status
end

local function offset_of(self, topic, p, state)
  local id = core.topic_id(topic)
  if self.role == "target" then return must(topic:latest(p)) end
  if state and state.partitions[p] then return state.partitions[p].offset end
  local commit = must(self.commits:get(self.topic, p, id))
  return commit and commit.offset or 0
end

-- The source's own log tells the lag even while the target is unreachable.
local function measure(topic, list, status)
  status.lag, status.oldest_ms = 0, nil
  for _, commit in ipairs(list) do
    local p = commit.partition
    local from = math.max(commit.offset, must(topic:earliest(p)))
    local lag = math.max(0, must(topic:latest(p)) - from)
    local timestamp = lag > 0 and core.timestamp_at(topic, p, from)
    status.lag, commit.offset = status.lag + lag, from
    if timestamp then status.oldest_ms = math.min(timestamp, status.oldest_ms or timestamp) end
  end
end

--- Completes the status and writes it. Raises an error object.
---@param status table
---@param state? sediment.mirror.progress what the target is known to have
function Reporter:write(status, state)
  local life = core.life(self.store)
  if life.scheduler and not self.commits:place() then self.commits:prepare(true) end
  local topic, list = must(self.store:topic(self.topic)), {}
  local id = core.topic_id(topic)
  if state and state.id ~= hex(id) then state = nil end
  for p = 0, must(topic:partitions()) - 1 do
    list[p + 1] = {
      topic = self.topic, partition = p, topic_id = id, offset = offset_of(self, topic, p, state),
      metadata = mirror_status.MARK, permanent = true,
    }
  end
  if self.role == "source" then measure(topic, list, status) end
  status.role, status.peer = self.role, self.peer
  local saved = check.copy_with(status, "source_id", self.source_id)
  saved.home = self.home
  list[1].metadata = mirror_status.encode(saved)
  must(self.commits:put(list))
end

return Reporter
