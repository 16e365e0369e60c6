-- Compares the configs of a mirror's two sides whenever they may have changed, and warns.
local Partitioners = require "sediment.mirror.records.partitioners"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local mismatches = require "sediment.copy.configs.mismatches"
local partitioning = require "sediment.admin.partitioning"

local must = errors.must

-- A cluster's description of a topic has several kilobytes.
local LOCAL_MS, CLUSTER_MS, AWAITED_MS = 2000, 60000, 2000
local NEIGHBORS_MS, LEDGER_RECORDS = 5000, 1000
local EXPIRIES = "the source's keys expire, and other sources write to topic '%s'; a cluster "
  .. "cannot keep an expiry from deleting their newer value of a key"

---@class sediment.mirror.records.config_check
---@field session sediment.mirror.session
---@field partitioners sediment.mirror.records.partitioners
---@field described_ms integer when the target's configs were read
---@field compared? table the source's configs at the last comparison
---@field count? integer and its partitions
---@field target_count integer of partitions; a cluster is asked only with its configs
---@field has_keys? boolean the source has records with keys
---@field has_sent_expiry? boolean since the ledger was searched for other sources
---@field searched_ms number
---@field searched integer the ledger's offset that the search has reached
---@field has_warned? boolean about expiries
local Watch = {}
Watch.__index = Watch

---@param session sediment.mirror.session
---@return sediment.mirror.records.config_check
function Watch.new(session)
  return setmetatable({
    session = session, described_ms = core.monotonic_ms(), searched_ms = -math.huge, searched = 0,
    partitioners = Partitioners.new(session),
  }, Watch)
end

-- A sample of a cluster would be a download, so there the mirrored records must show it.
local function has_keys(self)
  local source = self.session.source
  if self.has_keys == nil and not source.is_cluster then
    self.has_keys = partitioning.sample(source.log, source.log:numbers())[1] ~= nil
  end
  return self.has_keys or source.is_compacted
end

local function compare(self)
  local session = self.session
  local source, target, warn = session.source, session.target, session.warn
  local expires = source.config["key.expiry"] and not target.is_cluster
    and target.config["cleanup.policy"]:find "compact"
  if expires and not target.config["key.expiry"] and target.log:enable_expiry() then
    target.config = must(target.log.topic:config())
  end
  warn("deletion", mismatches.deletion(source.config, target.config))
  warn("policy", mismatches.policy(source.config, target.config, source.log, target.log))
  warn("timestamps", mismatches.timestamps(source.config, target.config))
  warn("expiry", expires and target.config["key.expiry"]
    and mismatches.expiry(source.config, target.config) or nil)
  if not (target.is_cluster and self.compared and self.count == source.count) then
    self.target_count = target.log:count()
  end
  local placement = mismatches.placement(source.count, self.target_count, self.partitioners:names())
  warn("placement", placement and has_keys(self) and placement or nil)
  self.compared, self.count = source.config, source.count
end

-- Only the ledger's tail is read: a source that writes has its progress there.
local function has_neighbors(self)
  local target = self.session.target
  local topic, prefix = target.progress_topic.topic, target.name .. "/"
  local to = must(topic:latest(0))
  local from = math.max(must(topic:earliest(0)), self.searched, to - LEDGER_RECORDS)
  local range = { partition = 0, from = from, to = to, isolation = "uncommitted" }
  local next_record, _, _, reader = topic:records(range)
  for _, key in next_record do
    local id = key and key:sub(1, #prefix) == prefix and key:match("^[^/]*", #prefix + 1)
    if id and id ~= target.source_id then
      if reader then reader:close() end
      return true
    end
  end
  self.searched = to
  return false
end

local function mind_neighbors(self)
  local now = core.monotonic_ms()
  if not self.has_sent_expiry or now - self.searched_ms < NEIGHBORS_MS then return end
  self.has_sent_expiry, self.searched_ms = false, now
  self.has_warned = self.session.sieve.has_echoes or has_neighbors(self)
  local session = self.session
  if self.has_warned then session.warn("expiries", EXPIRIES:format(session.target.name)) end
end

--- Call at the start of each pass, once the target has the source's partitions.
function Watch:check()
  local session = self.session
  local source, target = session.source, session.target
  local every_ms = not target.is_cluster and LOCAL_MS
    or session.is_awaited and AWAITED_MS or CLUSTER_MS
  if core.monotonic_ms() - self.described_ms >= every_ms then
    target.config, self.described_ms = must(target.log.topic:config()), core.monotonic_ms()
    self.compared = nil
  end
  if self.compared ~= source.config or self.count ~= source.count then compare(self) end
  mind_neighbors(self)
end

local function has_expiry(records)
  for _, i in ipairs(records:endings(0)) do
    local record = records:record(i)
    if expired.is_marked(record.value, record.headers) then return true end
  end
  return false
end

--- Call with the records that are about to be sent.
---@param p integer
---@param records any a record buffer that is not empty
function Watch:note(p, records)
  local source, target = self.session.source, self.session.target
  local has_news = self.partitioners:note(p, records)
  if not self.has_keys and records:record(1).key then self.has_keys, has_news = true, true end
  if has_news then compare(self) end
  local may_expire = target.is_cluster and target.source_id and source.config["key.expiry"]
  if may_expire and not self.has_warned and has_expiry(records) then
    self.has_sent_expiry = true
    mind_neighbors(self)
  end
end

return Watch
