-- Whether a topic's retention can delete live keys, and what a table says about that.
local check = require "sediment.base.check"
local core = require "sediment.core"
local deadlines = require "sediment.table.rules.deadlines"
local warnings = require "sediment.table.rules.warnings"

local retention = {}

local FOREVER_MS = 2 ^ 53
local SKIPS_MAX = 255 -- Configs rarely change, so a busy table checks only some of its writes.
local WARNING = "retention can delete live keys of the table %s, because "
local REMEDY = '; set cleanup.policy to "compact" to keep them, as store:kv does for a new topic'
local SCRIPT = "its policy script '%s' can delete segments"

---@class sediment.table.rules.retention
---@field version any of the configs that the next fields come from
---@field age_ms number the least age at which a record is deleted
---@field bytes? number the size limit, if there is one
---@field script? string the name of the topic's policy script
---@field judged? string the script that a write has last checked
---@field longest_ms number the longest life that a checked write has asked for
---@field checks integer

---@param config table
---@param name string
---@return number?
local function limit(config, name)
  local n = tostring(config["cleanup.policy"]):find "delete" and tonumber(config[name])
  return n and n >= 0 and n < FOREVER_MS and n or nil
end

local function reason(age_ms, bytes, life_ms)
  if age_ms < life_ms then return ("its retention.ms is %.0f"):format(age_ms) end
  return bytes and life_ms > 0 and ("its retention.bytes is %.0f"):format(bytes) or nil
end

local function script_can_delete(store, name)
  local text = name and name ~= "" and store:policy(name)
  if not (text and text:lower():find "delete") then return false end
  local loads, _, has_segment = core.check_policy(name, text)
  return not loads or has_segment
end

--- Returns nil, message and "policy" unless the topic keeps every live key.
---@param store table
---@param name string
---@param topic sediment.topic
---@return true?, string?, string?
function retention.require_none(store, name, topic)
  local config, message, code = topic:config()
  if not config then return nil, message, code end
  local age_ms, script = limit(config, "retention.ms") or math.huge, config["policy.script"]
  local why = reason(age_ms, limit(config, "retention.bytes"), math.huge)
  if why then
    why = why .. '; set its cleanup.policy to "compact"'
  elseif script_can_delete(store, script) then
    why = SCRIPT:format(script) .. "; use store:table"
  end
  if not why then return true end
  return nil, ("retention can delete live keys of topic '%s': %s"):format(name, why), "policy"
end

---@return sediment.table.rules.retention
local function current(tbl)
  local known = tbl.retention or { age_ms = math.huge, longest_ms = 0, checks = 0 }
  local config, version = tbl.log.changed_config(tbl.topic, known.version)
  if config then
    known.age_ms = limit(config, "retention.ms") or math.huge
    known.bytes, known.version = limit(config, "retention.bytes"), version
    known.script = config["policy.script"] ~= "" and config["policy.script"] or nil
  end
  tbl.retention = known
  return known
end

-- A store logs it once for each topic, but not to stderr, which is the program's own.
local function warning_of(tbl)
  local known = tbl.retention and current(tbl)
  local why = known and reason(known.age_ms, known.bytes, known.longest_ms)
  if not (why or known and script_can_delete(tbl.store, known.script)) then return nil end
  local warning = WARNING:format(tbl.name)
    .. (why and why .. REMEDY or SCRIPT:format(known.script))
  if tbl.scheduler.host.log then
    warnings.log_once(tbl, "retention " .. tbl.name, "sediment: " .. warning)
  end
  return warning
end

--- Adds `warning` to the result of table:stats. Without a log, older programs see only `note`.
---@param tbl table
---@param stats table
---@return table stats
function retention.add_stats(tbl, stats)
  stats.warning = warning_of(tbl)
  if tbl.map and not tbl.scheduler.host.log then stats.note = stats.note or stats.warning end
  return stats
end

-- The append rejects malformed options later.
local function life_of(tbl, options)
  local is_plain = not (options.timestamp or options.headers)
  if is_plain then return core.ttl_ms(options.ttl) or math.huge end
  local now = deadlines.now(tbl)
  local ok, deadline = pcall(deadlines.of, options, now)
  local timestamp = tonumber(check.position(options.timestamp) or now) or now
  return ok and (deadline or math.huge) - (timestamp >= 0 and timestamp or now) or 0
end

--- Call for a write of a value, once `tbl.unchecked` has fallen below zero.
---@param tbl table
---@param options? table of the append
function retention.check_write(tbl, options)
  local known = current(tbl)
  known.longest_ms = math.max(known.longest_ms, options and life_of(tbl, options) or math.huge)
  known.checks = known.checks + 1
  local is_settled = known.age_ms == math.huge and not known.bytes
    or reason(known.age_ms, known.bytes, known.longest_ms) and warning_of(tbl)
  -- Judging a script means loading it, so only `stats` notices a later replacement.
  if known.script and known.script ~= known.judged then
    known.judged = known.script
    warning_of(tbl)
  end
  tbl.unchecked = is_settled and math.min(SKIPS_MAX, math.floor(known.checks / 16)) or 0
end

--- The same after a write that has chosen the deadline itself.
---@param tbl table
---@param key string
function retention.check_key(tbl, key)
  if tbl.closed or tbl.life.closed then return end
  local ok, is_held, deadline = pcall(tbl.holds, tbl, key)
  if not (ok and is_held) then return end
  retention.check_write(tbl, deadline and { ttl = math.max(1, deadline - deadlines.now(tbl)) })
end

--- The result of table:ttl for a key that has a value.
---@param tbl table
---@param deadline? integer
---@param timestamp? integer of its record
---@return number?
function retention.time_left(tbl, deadline, timestamp)
  if not deadline then return math.huge end
  local now, age_ms = deadlines.now(tbl), current(tbl).age_ms
  if deadline <= now then return nil end
  local kept_until = (timestamp and timestamp >= 0 and timestamp or now) + age_ms
  return math.max(0, math.min(deadline, kept_until) - now)
end

return retention
