-- Derives what happens to each record of one key from the forecast of its segments.
local call = require "sediment.admin.call"
local core = require "sediment.core"

local key_fates = {}

local must, NEVER = call.must, math.huge
local FAR_MS = 253402300800000 -- the year 10000

---@param rule string
---@param not_before? number
---@param not_after? number
---@return sediment.fate
local function fate(rule, not_before, not_after)
  local function bounded(ms) return ms and ms < FAR_MS and ms or NEVER end
  return { rule = rule, not_before = bounded(not_before), not_after = bounded(not_after) }
end

--- The fate of tombstones whose horizons lie between two times.
---@param forecast table
---@param first number
---@param last number
---@return sediment.fate
function key_fates.tombstone(forecast, first, last)
  first, last = math.max(first, forecast.now), math.max(last, forecast.now)
  if forecast.cleaner_failure then return fate("cleaner_failed", first) end
  return fate("delete_horizon", first, last)
end

---@param context sediment.explain_context
---@param p integer
---@return table[] records with the fields of a segment
---@return integer bytes
local function find(context, p)
  local records, bytes, wanted = {}, 0, context.key or ""
  local range = { partition = p, isolation = "uncommitted", on_corrupt = "skip" }
  for offset, key, value, timestamp in context.topic:records(range) do
    if key == wanted then
      local size = #wanted + #(value or "")
      bytes = bytes + size
      records[#records + 1] = {
        base_offset = offset,
        next_offset = offset + 1,
        records = 1,
        size = size,
        max_timestamp = timestamp,
        tombstone = not value,
      }
    end
  end
  return records, bytes
end

--- Finds each record's segment and, from the committed ones, the record that supersedes it.
---@param context sediment.explain_context
---@param p integer
---@param records table[]
---@param forecast table
local function link(context, p, records, forecast)
  local committed, newer, i = {}, {}, #forecast.segments
  local range = {
    partition = p,
    on_corrupt = "skip",
    from = math.max(records[1].base_offset, forecast.log_start),
  }
  for offset, key in context.topic:records(range) do
    if key == context.key then committed[offset] = true end
  end
  for r = #records, 1, -1 do
    local record = records[r]
    while i > 1 and forecast.segments[i].base_offset > record.base_offset do
      i = i - 1
    end
    record.segment = forecast.segments[i]
    if committed[record.base_offset] or record.base_offset >= forecast.first_open then
      record.is_latest, record.successor = not newer[1], newer[#newer + 1 - forecast.key_versions]
      newer[#newer + 1] = record
    else
      record.successor = record -- Its transaction was aborted.
    end
  end
end

---@param context sediment.explain_context
---@param p integer
---@param record table
---@return integer?
local function horizon_of(context, p, record)
  if record.segment.first_horizon == NEVER then return nil end
  local path, horizon = ("%s-%d/%020d.log"):format(context.name, p, record.segment.base_offset), nil
  core.scan_file(core.store_of(context.topic), path, function(batch)
    if batch.base_offset <= record.base_offset then horizon = batch.delete_horizon end
  end)
  return horizon
end

---@param context sediment.explain_context
---@param forecast table
---@param record table
---@param older_kept boolean a policy script keeps an older record of the key
---@return string action
---@return sediment.fate
local function by_compaction(context, forecast, record, older_kept)
  if record.segment.held then return "compact", fate("policy_script", forecast.now) end
  local scripted = context.config["policy.script"] ~= ""
  local delay = math.min(context.config["delete.retention.ms"], FAR_MS)
  local own = record.segment.compaction or fate "dirty_ratio"
  if record.successor then
    local due = record.successor.segment.compaction or fate("dirty_ratio", forecast.now)
    -- A superseded tombstone may reach its horizon first. Under a script that causes no rewrite.
    if record.horizon and record.horizon < due.not_after and not scripted then
      local first = math.min(record.horizon, due.not_before)
      return "purge", key_fates.tombstone(forecast, first, record.horizon)
    elseif record.tombstone then
      local horizon = math.max(forecast.now, record.horizon or own.not_before + delay)
      due = fate(due.rule, math.min(due.not_before, horizon), due.not_after)
    end
    return "compact", due
  end
  if record.tombstone and not older_kept then
    if record.horizon then
      return "purge", key_fates.tombstone(forecast, record.horizon, record.horizon)
    end
    local rule = own.not_after < NEVER and "delete_horizon" or own.rule
    return "purge", fate(rule, own.not_before + delay, own.not_after + delay)
  end
  if record.tombstone then return "purge", fate("policy_script", forecast.now) end
  local by_script = not record.is_latest or forecast.key_deleted_at < NEVER
  return "compact", fate(by_script and "policy_script" or "latest_value", forecast.key_deleted_at)
end

--- Calls `visit` for each record of the key, with whatever removes it first.
---@param context sediment.explain_context
---@param p integer
---@param visit fun(action: string, fate: sediment.fate, record: table)
---@return table? forecast nil if the partition does not have the key
function key_fates.each(context, p, visit)
  local records, bytes = find(context, p)
  local last, older_kept = records[#records], false
  if not last then return nil end
  local forecast = must(
    core.forecast(
      context.topic,
      p,
      context.now,
      context.set,
      context.key,
      #records,
      bytes,
      last.base_offset,
      last.max_timestamp,
      last.tombstone
    )
  )
  local scripted = context.config["policy.script"] ~= ""
  link(context, p, records, forecast)
  for _, record in ipairs(records) do
    local action, first, second = "delete", record.segment.deletion, nil
    if context.config["cleanup.policy"]:find "compact" then
      record.horizon = record.tombstone and horizon_of(context, p, record)
      local other_action, other = by_compaction(context, forecast, record, older_kept)
      older_kept, second = older_kept or scripted and other.not_after > forecast.now, other
      local expires = other.rule == "latest_value" and record.segment.expires_at < NEVER
      if not first or other.not_after <= first.not_after and not expires then
        action, first, second = other_action, other, first
      end
    end
    local not_before = math.min(first.not_before, (second or first).not_before)
    visit(action, fate(first.rule, not_before, first.not_after), record)
  end
  return forecast
end

return key_fates
