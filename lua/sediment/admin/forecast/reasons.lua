-- Puts the predictions of `explain` into words.
local retention_groups = require "sediment.topic.retention_groups"
local tiering = require "sediment.admin.monitoring.tiering"
local units = require "sediment.admin.units"

local reasons = {}

-- For each rule: the reason, the setting that changes it, and advice. <name> is a config or a fact.
local RULES = {
  retention_time = {
    "A segment is deleted when its newest record is older than retention.ms (<retention.ms>). "
      .. "The newest record here is from <newest>.",
    "retention.ms",
    "Lower retention.ms, or lower segment.ms so that a segment spans less time.",
  },
  retention_size = {
    "A closed segment is deleted when the newer ones reach retention.bytes (<retention.bytes>). "
      .. "The partition has <size>.",
    "retention.bytes",
    "Lower retention.bytes or segment.bytes, or set retention.ms.",
  },
  retention_groups = {
    "retention.groups retains records until every group that it names has read their segment. "
      .. "<commits>.<cap>",
    "retention.groups",
    "Run the group's consumer, move it with `sediment groups --seek`, or remove it from "
      .. "retention.groups.",
  },
  purge_retention_groups = {
    "retention.groups retains a tombstone until every group that it names has read it. <commits>.",
    "retention.groups",
    "Run the group's consumer, move it with `sediment groups --seek`, or remove it from "
      .. "retention.groups.",
  },
  compact_retention_groups = {
    "Compaction and policy scripts remove no record that a group of retention.groups has not "
      .. "read. <commits>.",
    "retention.groups",
    "Run the group's consumer, move it with `sediment groups --seek`, or remove it from "
      .. "retention.groups.",
  },
  unlimited = {
    "No time or size limit applies (cleanup.policy is '<cleanup.policy>').",
    "retention.ms",
    "Set retention.ms or retention.bytes, with delete in cleanup.policy.",
  },
  active_segment = {
    "The active segment is never compacted. It rolls <roll>, or at segment.bytes "
      .. "(<segment.bytes>).<early>",
    "segment.ms",
    "Lower segment.ms or max.compaction.lag.ms, or run `sediment compact <topic> --roll`.",
  },
  delete_active_segment = {
    "The active segment is deleted as a whole when its newest record (<newest>) is older than "
      .. "retention.ms (<retention.ms>). Every append postpones that until the segment rolls "
      .. "<roll>, or at segment.bytes (<segment.bytes>).",
    "segment.ms",
    "Lower segment.ms (<segment.ms>) or retention.ms; a record can stay for their sum.",
  },
  future_timestamp = {
    "A record has a timestamp in the future (<newest>), and retention.ms (<retention.ms>) counts "
      .. "from the newest timestamp in a segment that the topic accepts.",
    "message.timestamp.after.max.ms",
    "Lower message.timestamp.after.max.ms, or set retention.bytes, which ignores timestamps.",
  },
  older_segment = {
    "Segments are deleted oldest first, and the one at offset <blocker> is retained longer "
      .. "(<blocker_rule>).",
  },
  log_start = {
    "The records are before the log start offset. Their segment is deleted once it is closed.",
    "segment.ms",
    "Lower segment.ms.",
  },
  dirty_ratio = {
    "Compaction runs when the dirty ratio (now <ratio>) exceeds min.cleanable.dirty.ratio "
      .. "(<min.cleanable.dirty.ratio>), or after max.compaction.lag.ms (<max.compaction.lag.ms>).",
    "min.cleanable.dirty.ratio",
    "Lower either config, or run `sediment compact <topic>`.",
  },
  compaction_lag = {
    "Compaction stops at the first segment that has a record younger than min.compaction.lag.ms "
      .. "(<min.compaction.lag.ms>). The newest record here is from <newest>.",
    "min.compaction.lag.ms",
    "Lower min.compaction.lag.ms.",
  },
  open_transaction = {
    "Compaction stops at the imported transaction that is open at offset <first_open>.",
    false,
    "Import the partition into a new topic with --abort-open.",
  },
  delete_horizon = {
    "A tombstone is retained until its delete horizon, which its first compaction sets to "
      .. "delete.retention.ms (<delete.retention.ms>) later.",
    "delete.retention.ms",
    "Lower delete.retention.ms; horizons that are already set do not change.",
  },
  unread_horizon = {
    "A consumer group has not read the records from offset <unread_from> on. A topic of "
      .. "store:kv retains unread tombstones beyond delete.retention.ms, for at most eight days.",
    "delete.retention.ms",
    "Run the group that `sediment groups` shows to be behind, or delete it.",
  },
  latest_value = {
    "Compaction retains the latest value of each key until a newer record of it is compacted.",
    "cleanup.policy",
    "Append a tombstone, or run `sediment erase`.",
  },
  key_expiry = {
    "Maintenance appends a tombstone once the key has expired. Compaction then removes the value "
      .. "within max.compaction.lag.ms (<max.compaction.lag.ms>).",
    "max.compaction.lag.ms",
    "Lower max.compaction.lag.ms, or run `sediment erase`.",
  },
  policy_script = {
    "The policy script '<policy.script>' decides how long these records are retained.",
    "policy.script",
    "Change the script (`sediment policy <policy.script>`) or unset policy.script.",
  },
  cleaner_failed = {
    "The cleaner fails on this partition: <cleaner_failure>.",
    false,
    "Fix the cause (`sediment verify <topic>` locates corruption), then run `sediment maintain`.",
  },
  retention_failed = {
    "Retention fails on this partition: <retention_failure>.",
    false,
    "Fix the cause, then run `sediment maintain`.",
  },
  local_retention_time = {
    "Segments are uploaded once they are closed. They leave the local disk, oldest first, when "
      .. "their newest record (<newest>) is older than local.retention.ms (<local.retention.ms>).",
    "local.retention.ms",
    "Lower local.retention.ms, or set local.retention.bytes.",
  },
  local_retention_size = {
    "Segments are uploaded once they are closed. They leave the local disk when the newer ones "
      .. "reach local.retention.bytes (<local.retention.bytes>). The disk holds <local_size>.",
    "local.retention.bytes",
    "Lower local.retention.bytes or segment.bytes, or set local.retention.ms.",
  },
  local_unlimited = {
    "Segments are uploaded once they are closed, but no limit applies to their local copies.",
    "local.retention.bytes",
    "Set local.retention.bytes or local.retention.ms.",
  },
  upload_disabled = {
    "remote.log.copy.disable is set, so segments are neither uploaded nor evicted.",
    "remote.log.copy.disable",
    "Unset remote.log.copy.disable, and set local.retention.bytes or local.retention.ms.",
  },
  tier_read_only = {
    "A copy of a store neither uploads nor evicts segments.",
    false,
    "If the original is gone, run `sediment tier --claim`.",
  },
  tier_failed = {
    "Segments stay local until their upload is verified, and the last attempt to update the "
      .. "remote tier failed (<tier_failure>).",
    false,
    "Run `sediment maintain` to retry and see the cause.",
  },
  evict_open_transaction = {
    "Uploads stop at the imported transaction that is open at offset <first_open>.",
    false,
    "Import the partition into a new topic with --abort-open.",
  },
  tiering_disabled = {
    "With remote.storage.enable off, the records that are only in the remote tier are deleted.",
    "remote.storage.enable",
    "Use remote.log.copy.disable to stop uploads without deleting records.",
  },
}

local VERBS = {
  delete = "deleted",
  compact = "compacted",
  purge = "tombstones removed",
  evict = "leaves the local disk",
}

---@param ms integer
---@param now integer
---@return string
local function moment(ms, now)
  if ms <= now then return "the next maintenance" end
  return ("%s (in %s)"):format(units.time(ms), units.duration(ms - now))
end

---@param run sediment.run
---@param now integer
---@param verb string
---@return string
local function when(run, now, verb)
  local first, last = run.not_before, run.not_after
  if run.action == "evict" and not last then return "stays on the local disk, with no deadline" end
  if run.rule == "retention_groups" and first then
    local awaited = ("retained until read by %s"):format(retention_groups.phrase(run.groups or {}))
    return first > now and awaited .. ", and at least until " .. moment(first, now) or awaited
  end
  if not first then return "retained until records or settings change" end
  if run.estimate then
    local expiry = moment(run.estimate, now)
    return ("%s by %s, unless compaction merges or shrinks segments first"):format(verb, expiry)
  end
  if not last and first <= now then
    local awaits_script = run.rule == "policy_script"
    return awaits_script and "retained until the policy script removes them"
      or "retained with no deadline"
  end
  if not last then
    return ("%s not before %s, with no deadline"):format(verb, moment(first, now))
  end
  if moment(first, now) == moment(last, now) then return verb .. " at " .. moment(last, now) end
  return ("%s between %s and %s"):format(verb, moment(first, now), moment(last, now))
end

--- "Group 'a' has committed offset 5; group 'b' has no commit"
---@param forecast table
---@param run sediment.run
---@return string
local function commits_before(forecast, run)
  local parts, to = {}, run.to
  local holds = run.action == "compact" and retention_groups.on_values(forecast.holds)
  for _, hold in ipairs(holds or forecast.holds) do
    local state = forecast.holds_failure and "may not have read it"
      or hold.offset and ("has committed offset %.0f"):format(hold.offset)
      or "has no commit for this partition"
    if (hold.offset or 0) < to then
      parts[#parts + 1] = ("group '%s' %s"):format(hold.group, state)
    end
  end
  parts[#parts + 1] = forecast.holds_failure
  return (table.concat(parts, "; "):gsub("^g", "G"))
end

local EARLY = " It also rolls once the log has doubled, above %s."

---@param run sediment.run
---@param forecast table
---@return table<string, string?>
local function facts_of(run, forecast)
  local size, local_size, blocker = 0, 0, forecast.segments[1]
  for _, s in ipairs(forecast.segments) do
    size, local_size = size + s.size, local_size + (s.tier == "remote" and 0 or s.size)
    local own_rule = s.deletion and s.deletion.rule ~= "older_segment"
    if s.next_offset <= run.from and own_rule then blocker = s end
  end
  local rolls = forecast.roll_at < math.huge
  return {
    size = units.size(size),
    local_size = units.size(local_size),
    commits = commits_before(forecast, run),
    tier_failure = forecast.tier_failure,
    newest = units.time(run.newest),
    blocker = ("%.0f"):format(blocker.base_offset),
    blocker_rule = blocker.deletion and blocker.deletion.rule or "latest_value",
    roll = rolls and "at " .. moment(forecast.roll_at, forecast.now) or "on request",
    early = forecast.roll_bytes and EARLY:format(units.size(forecast.roll_bytes)) or "",
    ratio = units.percent(forecast.dirty_ratio),
    unread_from = ("%.0f"):format(forecast.unread_from),
    first_open = ("%.0f"):format(forecast.first_open),
    cleaner_failure = forecast.cleaner_failure,
    retention_failure = forecast.retention_failure,
  }
end

local WAITS = { active_segment = true, compaction_lag = true }
local SUPERSEDED = "These records are removed when the newer record of the key is compacted. "
local STORE_LIMIT = " If the store exceeds store.max.bytes (%s), its oldest records are deleted "
  .. "sooner, unless a group or a script holds them."

--- Adds `when`, `reason`, `setting` and `advice` to a run.
---@param run sediment.run
---@param forecast table
---@param context sediment.explain_context
function reasons.describe(run, forecast, context)
  local facts = facts_of(run, forecast)
  facts.topic = context.name
  local cap = context.config["retention.bytes"]
  facts.cap = cap >= 0 and context.config["cleanup.policy"]:find "delete"
      and (" retention.bytes (%s) deletes them even if unread."):format(units.size(cap))
    or ""
  local function lookup(name)
    local unit = name:match "^local%.retention%.(%a+)$"
    local value = unit and tiering.local_limit(context.config, unit) or context.config[name]
    if name:find "%.ms$" then return units.duration(value) end
    if name:find "%.bytes$" then return units.size(value) end
    return name:find "%.ratio$" and units.percent(value) or value or facts[name]
  end
  local rule = RULES[run.action .. "_" .. run.rule] or RULES[run.rule]
  if run.rule == "delete_horizon" and run.to > forecast.unread_from then
    rule = RULES.unread_horizon
  end
  local remedy = run.rule == "older_segment" and RULES[facts.blocker_rule] or rule
  local reason = rule[1]
  if run.action == "compact" and WAITS[run.rule] then
    if not run.not_after then reason = reason .. " " .. RULES.dirty_ratio[1] end
    if context.key then reason = SUPERSEDED .. reason end
  end
  run.when = when(run, forecast.now, context.key and "removed" or VERBS[run.action])
  run.reason = reason:gsub("<([%w._]+)>", lookup)
  if context.store_limit and run.action == "delete" then
    run.reason = run.reason .. STORE_LIMIT:format(units.size(context.store_limit))
    local awaits_size = run.rule == "retention_size" and not run.not_before
    if awaits_size then run.when = "retained until a size limit is reached" end
  end
  if run.groups and run.rule ~= "retention_groups" then
    local lose = " Records that are unread by %s are lost."
    run.reason = run.reason .. lose:format(retention_groups.phrase(run.groups))
  end
  run.setting, run.advice = remedy[2] or nil, remedy[3]:gsub("<([%w._]+)>", lookup)
  if (run.estimate or run.not_after) == forecast.now then
    local start = next(context.set) and "Apply the settings and run" or "Run"
    run.advice = start .. " `sediment maintain` to do it now."
  end
end

--- Explains why nothing will happen on time, if that is so.
---@param status { maintained: boolean, maintained_ms: integer?, is_paused: boolean? }
---@return string?
function reasons.maintenance(status)
  if status.is_paused then
    return "This store is a backup. Nothing is removed until a program appends to it or you run "
      .. "`sediment maintain`."
  end
  if status.maintained then return nil end
  local since = status.maintained_ms
  return (
    "No process is running maintenance%s. Nothing is removed until a program opens the "
    .. "store or you run `sediment maintain`."
  ):format(since and ", and none has run since " .. units.time(since) or "")
end

--- Explains why objects are not uploaded or deleted on time, if that is so.
---@param role string
---@param failure? string an error code
---@return string?
function reasons.tier(role, failure)
  local limited = tiering.role_warning(role)
  if not failure or limited and failure == "fenced" then return limited end
  return ("The remote tier is failing (%s), which delays uploads and the deletion of objects. "
    .. "`sediment maintain` prints the cause."):format(failure)
end

return reasons
