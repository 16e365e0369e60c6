-- Worst-case disk use, from the configs and beside the actual use.
local Estimate = require "sediment.admin.disk.store_estimate"
local call = require "sediment.admin.call"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local group_status = require "sediment.admin.groups.group_status"
local log_estimate = require "sediment.admin.disk.log_estimate"
local positions = require "sediment.admin.groups.positions"
local retention_groups = require "sediment.topic.retention_groups"
local store_limit = require "sediment.admin.disk.store_limit"
local tiering = require "sediment.admin.monitoring.tiering"

local capacity = {}

local must = errors.must

local NEAR_RETENTION = 0.8
local MANIFEST_ENTRY = 512 -- twice its size, since the manifest is replaced by a new file

---@class sediment.bound in bytes
---@field log number
---@field indexes number
---@field compaction number
---@field total number

--- The most that a topic occupies after each retention check; nil if it has no size cap.
--- Each replica of a partition has a log of retention.bytes + segment.bytes, with or without
--- preallocate, and its indexes and state. Compaction needs the log and the indexes again.
---@param config table<string, any>
---@param copies integer partitions times replicas
---@return sediment.bound?
function capacity.bound(config, copies)
  local policy, retention = config["cleanup.policy"], config["retention.bytes"]
  if retention < 0 or not policy:find "delete" or (config["policy.script"] or "") ~= "" then
    return nil
  end
  local segment = config["segment.bytes"] + 0.0 -- Integer arithmetic could wrap around.
  local log = retention + segment
  local indexes, state = log_estimate.indexes(config, log)
  -- The files that a compaction replaces remain for file.delete.delay.ms.
  local compaction = policy:find "compact" and log + indexes or 0
  local bound = {
    log = log * copies,
    indexes = (indexes + state + 0.0) * copies,
    compaction = compaction * copies,
  }
  bound.total = bound.log + bound.indexes + bound.compaction
  return bound
end

---@param config table<string, any>
---@return string
local function why_uncapped(config)
  if not config["cleanup.policy"]:find "delete" then return "cleanup.policy lacks delete" end
  local awaited = retention_groups.of(config)
  if config["retention.bytes"] < 0 and awaited[1] then
    return "retention.bytes is not set, and retention waits for "
      .. retention_groups.phrase(awaited)
  end
  if config["retention.bytes"] < 0 then return "retention.bytes is not set" end
  return "its policy script can override retention.bytes"
end

--- Local retention applies whatever the cleanup policy and the policy script say.
---@param config table<string, any>
---@param copies integer
---@param tier? table
---@param remote? table
---@return sediment.bound?
---@return string? why there is none
local function local_bound(config, copies, tier, remote)
  local limit = not (tier and tier.role == "copy") and tiering.local_limit(config, "bytes")
  if limit and limit < 0 then return nil, "local.retention.bytes is not set" end
  local assumed =
    { ["retention.bytes"] = limit, ["cleanup.policy"] = "delete", ["policy.script"] = "" }
  if limit then config = setmetatable(assumed, { __index = config }) end
  local bound = capacity.bound(config, copies)
  if not bound then return nil, why_uncapped(config) .. (remote and "; uploads are off" or "") end
  local manifests = remote and remote.segments * MANIFEST_ENTRY or 0
  bound.indexes, bound.total = bound.indexes + manifests, bound.total + manifests
  return bound
end

--- Plans every topic. A cluster does not report its actual use or free space.
---@param store sediment.store
---@return table plan
---@return table<string, sediment.group_position[]> positions by topic
function capacity.plan(store)
  local plan, by_topic = { topics = {}, groups_at_risk = {}, worst_case = 0, growth = 0 }, {}
  local is_local, groups = check.is_local(store), group_status.by_topic(group_status.all(store))
  local estimate, sizes = nil, {}
  if is_local then
    estimate, sizes = Estimate.begin(store, plan)
    plan.free = must(core.store_status(store)).free_bytes
  end
  local now = is_local and core.now(store) or os.time() * 1000
  local limit = store_limit.status(store)
  plan.tier = tiering.of(store)
  call.each_topic(store, function(name, topic)
    local config, stats = must(topic:config()), must(topic:stats())
    local replication = is_local and 1 or require("sediment.kafka.topics").replicas(topic, 0)
    local partitions = #stats.partitions + 1
    local remote = tiering.totals(stats)
    local bound, uncapped = local_bound(config, partitions * replication, plan.tier, remote)
    if remote then remote.worst_case = (capacity.bound(config, partitions) or {}).total end
    by_topic[name] = positions.of_topic(groups[name], name, topic, stats, now, limit)
    local row = {
      topic = name,
      partitions = partitions,
      replication = replication,
      actual = sizes[name],
      worst_case = bound,
      uncapped = uncapped,
      remote = remote,
    }
    if estimate then estimate:add_topic(row, topic, config, stats.partitions) end
    table.insert(plan.topics, row)
    if bound then
      plan.worst_case = plan.worst_case + bound.total
      plan.growth = plan.growth + math.max(0, bound.total - (sizes[name] or 0))
    end
    for _, position in ipairs(by_topic[name]) do
      if (position.retention_used or 0) >= NEAR_RETENTION then
        table.insert(plan.groups_at_risk, position)
      end
    end
  end)
  if estimate then
    estimate:finish()
    plan.fits = plan.growth <= plan.free
  else
    plan.growth = nil
  end
  return plan, by_topic
end

return capacity
