-- Decides whether a run resumes from its checkpoint, rebuilds it, or must stop. A checkpoint is the
-- user's data: it is discarded unasked only if the log can rebuild it. Failures are raised as error
-- objects.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local inputs = require "sediment.job.input.partitions"

local resume = {}

local must = errors.must

local SETTINGS = { "schema", "topics", "isolation", "key", "key_format", "format" }
local STOP = [[
%s, and the log cannot rebuild the state: %s
  the checkpoint is unchanged; choose one:
    %s
    --from earliest  discards the state and starts again from what the log holds]]
local KEEP = "--keep-state     keeps the state and continues"
local RESTORE = "restore the file from a backup, which keeps the state"

-- Returns nil without a format, as in the checkpoints of earlier releases.
local function format_names(given)
  if type(given) ~= "table" then return given end
  local words = {}
  for topic, name in pairs(given) do words[#words + 1] = topic .. "=" .. name end
  table.sort(words)
  return words[1] and table.concat(words, ", ")
end

--- What a saved state depends on, besides the records.
---@param script table
---@return table<string, string>
function resume.settings(script)
  local topics = table.move(script.reads, 1, #script.reads, 1, {})
  table.sort(topics)
  return {
    schema = script.schema or "", topics = table.concat(topics, ", "),
    isolation = script.isolation or "committed", key = script.key and "a function" or "none",
    key_format = format_names(script.key_format), format = format_names(script.format),
  }
end

---@param script table
---@param saved table
---@return string? reason, string? setting
local function changed_setting(script, saved)
  local settings = resume.settings(script)
  for _, name in ipairs(SETTINGS) do
    if saved[name] ~= settings[name] then
      return ("the script's %s changed from %s to %s"):format(
        name, check.shown(saved[name]), check.shown(settings[name])), name
    end
  end
end

---@param saved table
---@param current sediment.checkpoint.input[]
---@param now integer in Unix seconds
---@return string? reason
local function changed_log(saved, current, now)
  for i, input in ipairs(current) do
    local position = inputs.position(saved.positions, input)
    local reason = position and
      inputs.obstacle(input, position, (now - saved.caught_up) * 1000)
    if reason then return reason end
    local is_last = not current[i + 1] or current[i + 1].topic ~= input.topic
    if position and is_last and saved.positions[input.topic][input.partition + 1] then
      return ("topic '%s' was recreated with fewer partitions"):format(input.topic)
    end
  end
end

--- Checks every topic that has contributed to the state, whether or not the script still reads it.
---@param run sediment.checkpoint
---@param saved table
---@return string? loss why the log cannot rebuild the state
local function loss_of(run, saved)
  if saved.incomplete_log then return "it was kept after input records had been removed" end
  for topic, partitions in pairs(saved.positions) do
    local list, message, code = errors.catch(run.location.inputs, { topic })
    local existing = {}
    if code ~= "unknown_topic" then must(list, message, code) end
    for _, input in ipairs(list or {}) do
      if input.topic == topic then existing[input.partition] = input end
    end
    for p, position in pairs(partitions) do
      local input = existing[p]
      if input and not inputs.replaced(input, position) then
        local loss = inputs.loss(input, position.first or 0, run.script.rebuild == false)
        if loss then return loss end
      elseif position.offset > (position.first or 0) then
        return ("%s-%d no longer has the records that were read"):format(topic, p)
      end
    end
  end
end

--- Moves the positions that do not exist in the present logs.
---@param run sediment.checkpoint
---@param saved table
local function adapt(run, saved)
  for _, input in ipairs(run.backlog) do
    local position = inputs.position(saved.positions, input)
    if position and inputs.replaced(input, position) then
      local is_truncated = position.id and position.id == input.id
      position.offset = is_truncated and math.min(position.offset, input.log_end) or input.start
      position.witness = nil
    end
  end
  saved.caught_up = run.began
end

--- Nothing is known of a corrupt checkpoint, so it may have read the logs from offset 0.
---@param run sediment.checkpoint
---@param message string
---@return string reason
local function discard_corrupt(run, message)
  local reason = "the checkpoint is corrupt (" .. message .. ")"
  for _, input in ipairs(run.backlog) do
    local loss = inputs.loss(input, 0, run.script.rebuild == false)
    if loss then errors.fail("corrupt", STOP, reason, loss, RESTORE) end
  end
  must(nil, run.options.keep_state and "--keep-state: " .. reason or nil, "corrupt")
  return reason
end

---@param run sediment.checkpoint
---@return string? reason nil for a job's first run
local function explain_absence(run)
  if not (run.location.has_commits and run.location.has_commits()) then return nil end
  for _, input in ipairs(run.backlog) do
    local loss = inputs.loss(input, 0, run.script.rebuild == false)
    if loss then run.notify("warning: the new state is incomplete: " .. loss) end
  end
  return "resync: the group has commits, but no checkpoint (erase or maintenance removes one)"
end

--- Loads the checkpoint's metadata, unless the run is to start from an empty state. Raises if it
--- must stop.
---@param run sediment.checkpoint
---@param interruption? string why the run that was in progress cannot continue
---@return table? saved
---@return string? reason what has changed: with `saved`, --keep-state overrides it
function resume.load(run, interruption)
  local loaded, message, code = run.file:load()
  if code == "not_found" then return nil, interruption or explain_absence(run) end
  if code == "corrupt" then return nil, discard_corrupt(run, message) end
  must(loaded, message and "cannot read the checkpoint: " .. message ..
    "\n  (--from earliest starts over)", code)
  local saved = run.file:decode {}
  run.previous = saved
  if saved.file and run.script.file and saved.file ~= run.script.file then
    run.notify(("warning: the checkpoint was written by %s, not by %s; if these are different " ..
      "jobs, give each its own group"):format(saved.file, run.script.file))
  end
  local reason, setting = changed_setting(run.script, saved)
  reason = reason or changed_log(saved, run.backlog, run.began) or interruption
  if not reason then return saved end
  if setting == "schema" and not run.options.keep_state then return nil, reason end
  local loss = loss_of(run, saved)
  if not run.options.keep_state then
    if loss then errors.fail("policy", STOP, reason, loss, KEEP) end
    return nil, reason
  end
  saved.incomplete_log = loss and true
  adapt(run, saved)
  return saved, reason
end

resume.changed_log, resume.loss, resume.adapt = changed_log, loss_of, adapt

return resume
