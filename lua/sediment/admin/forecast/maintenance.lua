-- What one maintenance would delete at a given time. The cleaner's own code decides; this module
-- adds up the partitions, and finds the groups that have not read those records.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local group_status = require "sediment.admin.groups.group_status"
local loss = require "sediment.admin.forecast.loss"
local raw = require "sediment.topic.raw"

local maintenance = {}

local must = errors.must
local unpack = table.unpack or rawget(_G, "unpack")

local ORDER = "compaction comes first, and can change what retention deletes"
local EXPIRY = "keys expire before the script sees them"
local VALUES = "compaction may also remove the values of the expired keys"
local REMOTE = "the deadlines in the remote tier were not read"
local MOVED = "a key counts in each partition that has a value of it"

local COUNTS = {
  "records", "bytes", "expired_keys", "script_keys", "script_records", "compacted_records",
  "limit_records", "limit_bytes",
}

---@class sediment.planned_topic
---@field topic string
---@field records integer that retention deletes
---@field bytes integer of their segments
---@field rules string[] the configs by which it deletes them
---@field expired_keys integer
---@field script_keys integer
---@field script_records integer
---@field compacted_records integer
---@field limit_records integer that store.max.bytes deletes
---@field limit_bytes integer
---@field groups { group: string, records: integer }[] those that have not read all of these records
---@field estimate? string why maintenance can have other counts
---@field failure? string

---@class sediment.topic_preview
---@field row sediment.planned_topic
---@field cuts table<integer, sediment.cut> by partition + 1
---@field removed table<string, integer> by group: the unread records that a rewrite removes
---@field freed integer bytes

local CONFIG_OF_RULE = {
  retention_time = "retention.ms", retention_size = "retention.bytes",
  policy_script = "policy.script", log_start = "the log start",
  tiering_disabled = "remote.storage.enable",
}

---@param rules string[]
---@param forecast table
local function add_rules(rules, forecast)
  for _, segment in ipairs(forecast.segments) do
    if segment.expires_at > forecast.now then return end
    local config = CONFIG_OF_RULE[segment.deletion.rule]
    if config and not check.contains(rules, config) then rules[#rules + 1] = config end
  end
end

--- Whether retention may come to another result after compaction. A script's tombstones also
--- change the size and the age of the log.
---@param forecast table
---@param cut sediment.cut
---@return boolean
local function is_reordered(forecast, cut)
  if not forecast.compacts then return false end
  local script = forecast.script
  if script and script.keys > 0 then return forecast.deletes or script.asks_segments end
  return forecast.preview.rewrites and cut.segments > 0
end

---@param forecast table
---@param cut sediment.cut
---@return string?
local function doubt_of(forecast, cut)
  local preview, script = forecast.preview, forecast.script
  if is_reordered(forecast, cut) then return ORDER end
  if preview.has_unread_deadlines then return REMOTE end
  if script and preview.expired_keys > 0 then return EXPIRY end
  if preview.expired_keys > 0 and forecast.compacts then return VALUES end
  if script and script.has_moved_keys and script.keys > 0 then return MOVED end
  return nil
end

---@param row sediment.planned_topic
---@param forecast table
---@param cut sediment.cut
local function add_partition(row, forecast, cut)
  local preview, script = forecast.preview, forecast.script
  local rewritten = script and "script_records" or "compacted_records"
  row.records, row.bytes = row.records + cut.records, row.bytes + cut.bytes
  row[rewritten] = row[rewritten] + preview.removed[1]
  row.expired_keys = row.expired_keys + preview.expired_keys
  row.script_keys = row.script_keys + (script and script.keys or 0)
  row.estimate = row.estimate or doubt_of(forecast, cut)
  local key_failure = script and (script.value_failure or script.partition_failure)
  local run_failure = forecast.retention_failure or forecast.cleaner_failure
    or forecast.holds_failure
  row.failure = row.failure or run_failure or key_failure
  add_rules(row.rules, forecast)
end

---@param topic sediment.topic
---@param name string
---@param groups table<string, sediment.group_status>
---@param at integer
---@return sediment.topic_preview
local function preview_topic(topic, name, groups, at)
  local row = { topic = name, rules = {} } ---@type table<string, any>
  for _, field in ipairs(COUNTS) do row[field] = 0 end
  group_status.add_awaited(groups, name, must(topic:config()))
  local readers = group_status.readers(groups, name)
  local names = check.sorted_keys(readers)
  local result = { row = row, cuts = {}, removed = {}, freed = 0 }
  for p = 0, must(topic:partitions()) - 1 do
    local offsets, start, stop = { 0 }, must(topic:earliest(p)), must(topic:latest(p))
    for i, group in ipairs(names) do
      offsets[i + 1] = stop - group_status.lag(readers[group][p], start, stop)
    end
    local forecast = must(core.preview(topic, p, at, unpack(offsets)))
    result.cuts[p + 1] = loss.cut(p, forecast)
    result.freed = result.freed + forecast.preview.freed_bytes
    add_partition(row, forecast, result.cuts[p + 1])
    for i, group in ipairs(names) do
      result.removed[group] = (result.removed[group] or 0) + forecast.preview.removed[i + 1]
    end
  end
  return result
end

--- Adds what store.max.bytes deletes after retention. Returns a failure if that is not enough.
---@param store sediment.store
---@param previews table<string, sediment.topic_preview>
---@param at integer
---@return string?
local function add_store_limit(store, previews, at)
  local assumed = { at = at, starts = {}, freed = 0 }
  for name, preview in pairs(previews) do
    assumed.starts[name], assumed.freed = {}, assumed.freed + preview.freed
    for _, cut in ipairs(preview.cuts) do assumed.starts[name][cut.partition] = cut.to end
  end
  local plan, message, code = core.limit_plan(store, assumed)
  if plan == false then return nil end
  for _, taken in ipairs(must(plan, message, code).cuts) do
    local preview = previews[taken.topic]
    local cut = preview and preview.cuts[taken.partition + 1] -- It may have been created meanwhile.
    if cut then
      local row = preview.row
      row.limit_records = row.limit_records + taken.records
      row.limit_bytes = row.limit_bytes + taken.bytes
      row.estimate = row.estimate or preview.freed > 0 and ORDER or nil
      cut.to, cut.records = taken.before, cut.records + taken.records
    end
  end
  return plan.message
end

---@param preview sediment.topic_preview
---@param groups table<string, sediment.group_status>
---@return { group: string, records: integer }[]
local function unread_by(preview, groups)
  local unread, list = preview.removed, {}
  for _, lost in ipairs(loss.unread(groups, preview.row.topic, preview.cuts)) do
    unread[lost.group] = (unread[lost.group] or 0) + lost.records
  end
  for _, group in ipairs(check.sorted_keys(unread)) do
    if unread[group] > 0 then list[#list + 1] = { group = group, records = unread[group] } end
  end
  return list
end

---@param row sediment.planned_topic
---@return boolean
local function is_affected(row)
  for _, field in ipairs(COUNTS) do
    if row[field] > 0 then return true end
  end
  return row.failure ~= nil
end

--- A topic that a writer changes meanwhile is examined again. One that was deleted is left out.
---@param store sediment.store
---@param name string
---@param groups table<string, sediment.group_status>
---@param at integer
---@return sediment.topic_preview?
local function try_topic(store, name, groups, at)
  local preview, message, code
  for _ = 1, 5 do
    preview, message, code = errors.catch(function()
      return preview_topic(must(raw.topic(store, name)), name, groups, at)
    end)
    if code == "unknown_topic" then return nil end
    if code ~= "busy" and code ~= "not_found" and code ~= "offset_out_of_range" then break end
  end
  return must(preview, message, code)
end

--- Returns the topics that maintenance would delete from or fail on, sorted by name. The second
--- result says why the store would stay above store.max.bytes, if it would.
---@param store sediment.store
---@param at? integer the present by default
---@return sediment.planned_topic[]
---@return string?
function maintenance.plan(store, at)
  at = at or core.now(store)
  local groups, previews, rows = group_status.by_topic(group_status.all(store)), {}, {}
  for _, name in ipairs(must(store:topics())) do
    previews[name] = try_topic(store, name, groups[name], at)
  end
  local limit_failure = add_store_limit(store, previews, at)
  for _, name in ipairs(check.sorted_keys(previews)) do
    local row = previews[name].row
    row.groups = unread_by(previews[name], groups[name])
    if is_affected(row) then rows[#rows + 1] = row end
  end
  return rows, limit_failure
end

return maintenance
