-- Which of its source's configs a topic gets that a copy or a mirror creates.
local inheritance = {}

local MIB, DAY_MS, INT32_MAX = 1024 * 1024, 24 * 3600 * 1000, 2147483647
local WEEK_MS = 7 * DAY_MS
-- A local transaction's limit. The source may have had a higher limit than it has now.
local RECORD_BYTES = 16 * MIB

---@class sediment.mirror.heir
---@field own table<string, any> the source's own configs, and the saved defaults that count as such
---@field source? table<string, any> all of the source's configs, for a mirror or of a cluster
---@field is_mirror? boolean
---@field is_shared? boolean the mirror has a source id
---@field is_cluster boolean the target is

local function copied(value) return value end
local function never() return nil end
local function local_only(value, heir) if not heir.is_cluster then return value end end

-- A source that waits for its readers may delete at once what they have read. The target would
-- delete it unread.
local function waits(heir) return (heir.own["retention.groups"] or "") ~= "" end

local function retention_ms(value, heir)
  if not waits(heir) or value == -1 or (value or 0) > WEEK_MS then return value end
end

local function retention_bytes(value, heir)
  -- A limit in bytes is for one source's disk.
  if not heir.is_shared and (value == -1 or not waits(heir)) then return value end
end

-- The margin is for the source id's header, and for a codec that does less well.
local function record_room(_, heir)
  local bytes = math.max(heir.source["max.message.bytes"], RECORD_BYTES) + MIB
  return math.min(bytes, INT32_MAX)
end

-- A batch must fit into a segment.
local function segment_room(value, heir)
  return value and math.max(value, record_room(nil, heir))
end

local function unlimited() return "forever" end

--- `rule(value, heir)` returns the target's value, or nil for its default. `mirror` replaces it for
--- a mirror. With `saved`, the source's saved default counts as its own value, because the target
--- could otherwise delete at another time. So does a broker's default that is longer than `usual`.
---@type table<string, { rule: function, mirror: function?, saved: boolean?, usual: integer? }>
inheritance.CONFIGS = {
  ["cleanup.policy"] = {
    rule = copied, saved = true,
    mirror = function(_, heir) return heir.source["cleanup.policy"] end, -- or a broker's default
  },
  ["retention.ms"] = { rule = retention_ms, saved = true, usual = WEEK_MS },
  ["retention.bytes"] = { rule = retention_bytes, saved = true },
  ["retention.groups"] = { rule = never },
  ["delete.retention.ms"] = { rule = copied, saved = true, usual = DAY_MS },
  ["min.compaction.lag.ms"] = { rule = copied, saved = true, usual = 0 },
  ["max.compaction.lag.ms"] = { rule = copied, saved = true },
  ["min.cleanable.dirty.ratio"] = { rule = copied },
  ["key.expiry"] = { rule = local_only },
  ["partitioner"] = { rule = local_only },
  ["policy.script"] = { rule = copied },
  ["policy.interval.ms"] = { rule = copied },

  ["max.message.bytes"] = { rule = copied, mirror = record_room },
  ["segment.bytes"] = { rule = copied, mirror = segment_room },
  ["message.timestamp.type"] = { rule = copied, mirror = function() return "CreateTime" end },
  ["message.timestamp.before.max.ms"] = { rule = copied, mirror = unlimited },
  ["message.timestamp.after.max.ms"] = { rule = copied, mirror = unlimited },

  ["compression.type"] = { rule = copied },
  ["compression.gzip.level"] = { rule = copied },
  ["compression.lz4.level"] = { rule = copied },
  ["compression.zstd.level"] = { rule = copied },
  ["segment.ms"] = { rule = copied },
  ["segment.jitter.ms"] = { rule = copied },
  ["segment.index.bytes"] = { rule = copied },
  ["index.interval.bytes"] = { rule = copied },
  ["preallocate"] = { rule = copied },
  ["file.delete.delay.ms"] = { rule = copied },
  ["flush.messages"] = { rule = copied },
  ["flush.ms"] = { rule = copied },

  ["remote.storage.enable"] = { rule = copied },
  ["remote.log.copy.disable"] = { rule = copied },
  ["remote.log.delete.on.disable"] = { rule = copied },
  ["local.retention.ms"] = { rule = copied },
  ["local.retention.bytes"] = { rule = copied },
}

--- A config that only a cluster has is copied. The target may still be unable to have it.
---@param heir sediment.mirror.heir
---@param keeps_limits? boolean even a mirror's target gets the source's limits on records
---@return table<string, any>
function inheritance.configs(heir, keeps_limits)
  local configs = {}
  for name, value in pairs(heir.own) do configs[name] = value end
  for name, row in pairs(inheritance.CONFIGS) do
    local rule = heir.is_mirror and row.mirror or row.rule
    if keeps_limits and (rule == record_room or rule == segment_room or rule == unlimited) then
      rule = row.rule
    end
    local value, actual = heir.own[name], row.usual and heir.source and heir.source[name]
    if not value and actual and (actual < 0 or actual > row.usual) then value = actual end
    configs[name] = rule(value, heir)
  end
  return configs
end

return inheritance
