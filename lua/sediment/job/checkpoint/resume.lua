-- Decides whether a run resumes from its checkpoint, rebuilds it, or must stop. A checkpoint is the
-- user's data: it is discarded unasked only if the log can rebuild it.
local check = require "sediment.base.check"
local checkpoint_file = require "sediment.job.checkpoint.file"
local errors = require "sediment.base.errors"
local input_formats = require "sediment.job.commit.input_formats"
local job_script = require "sediment.job.script"
local partitions = require "sediment.job.input.partitions"
local rebuild = require "sediment.job.commit.rebuild"
local stop = require "sediment.job.commit.stop"

local resume = {}

local SETTINGS = { "schema", "topics", "isolation", "key" }
local FORMATS = { "key_format", "format" }
local STOP = [[
%s, and the log cannot rebuild the state: %s
  the checkpoint is unchanged; choose one:
    %s
    --from earliest  discards the state and starts again from what the log holds]]
local KEEP = "--keep-state     keeps the state and continues"
local RESTORE = "restore the file from a backup, which keeps the state"
local FROM = "--from replaces the checkpoint"
local UNREADABLE = "cannot read the checkpoint: %s\n  (--from earliest starts over)"
local OTHER_FILE = "the checkpoint was written by %s, not by %s; if these are " ..
  "different jobs, give each its own group"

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

local function parse_format_names(text)
  if not (text and text:find "=") then return text end
  local names = {}
  for topic, name in text:gmatch "([^ ,=]+)=([^,]+)" do names[topic] = name end
  return names
end

local function describe_edit(saved, settings, name)
  return ("the script's %s changed from %s to %s"):format(
    name, check.shown(saved[name]), check.shown(settings[name]))
end

-- A declaration's change is returned as the setting "declaration".
local function changed_format(script, saved, option)
  local names = parse_format_names(saved[option])
  for _, topic in ipairs(script.reads) do
    local cause, reason = input_formats.compare(script, option, topic, {
      name = input_formats.name_of(names, topic), may_be_declared = saved.digest == script.digest,
      positions = saved.positions[topic],
    })
    if cause == "declared" then return reason, "declaration" end
    if cause == "edited" then return describe_edit(saved, resume.settings(script), option) end
  end
end

---@param script table
---@param saved table
---@return string? reason, string? setting
local function changed_setting(script, saved)
  local settings = resume.settings(script)
  for _, name in ipairs(SETTINGS) do
    if saved[name] ~= settings[name] then return describe_edit(saved, settings, name), name end
  end
  for _, option in ipairs(FORMATS) do
    local reason, setting = changed_format(script, saved, option)
    if reason then return reason, setting end
  end
end

-- Nothing is known of a corrupt checkpoint, so it may have read the logs from offset 0.
local function discard_corrupt(run, message)
  local reason = "the checkpoint is corrupt (" .. message .. ")"
  for _, input in ipairs(run.positions.inputs) do
    local loss = partitions.loss(input, 0, run.script.rebuild == false)
    if loss then errors.fail("corrupt", STOP, reason, loss, RESTORE) end
  end
  if run.options.keep_state then errors.fail("corrupt", "--keep-state: " .. reason) end
  return reason
end

-- Returns nil for a job's first run.
local function explain_absence(run)
  if not (run.group and next(run.group:commits())) then return nil end
  for _, input in ipairs(run.positions.inputs) do
    local loss = partitions.loss(input, 0, run.script.rebuild == false)
    if loss then run.notify("the new state is incomplete: " .. loss, "warning") end
  end
  return "resync: the group has commits, but no checkpoint (erase or maintenance removes one)"
end

local function keep_state(run, saved, reason)
  saved.incomplete_log = run.positions:loss(saved) ~= nil or nil
  run.positions:adapt(saved)
  return saved, reason
end

local function find_loss(run, saved)
  if saved.incomplete_log then return rebuild.EXPLANATIONS[saved.incomplete_log] end
  for _, input in ipairs(run.positions.inputs) do
    local at = partitions.find(saved.positions, input)
    local loss = at and at.offset > (at.first or 0) and rebuild.find_deleted(run, input, at)
    if loss then return loss end
  end
  return run.positions:former_loss(saved.positions)
end

-- Raises if the run would discard a state for good. The file must be just past its metadata.
local function check_loss(checkpoint, saved, reason)
  local run = checkpoint.run
  local loss = not run.options.force and find_loss(run, saved)
  if not loss or job_script.is_empty_state(checkpoint.file:decode {}) then return end
  stop.for_loss(reason, "checkpoint", loss)
end

local function read_metadata(file)
  local saved = file:decode {}
  saved.positions = checkpoint_file.decode_positions(saved.positions)
  return saved
end

--- Loads the checkpoint's metadata, unless the run is to start from an empty state. Raises if it
--- must stop.
---@param checkpoint sediment.checkpoint
---@return table? saved
---@return string? reason what has changed: with `saved`, --keep-state overrides it
function resume.load(checkpoint)
  local run, script = checkpoint.run, checkpoint.run.script
  local loaded, message, code = checkpoint.file:load()
  if run.from ~= nil then
    if loaded then check_loss(checkpoint, read_metadata(checkpoint.file), FROM) end
    return nil, FROM
  end
  if code == "not_found" then return nil, run.interruption or explain_absence(run) end
  if code == "corrupt" then return nil, discard_corrupt(run, message) end
  if not loaded then errors.fail(code, UNREADABLE, message) end

  local saved = read_metadata(checkpoint.file)
  checkpoint.previous = saved
  if saved.file and script.file and saved.file ~= script.file then
    run.notify(OTHER_FILE:format(saved.file, script.file), "warning")
  end
  local reason, setting = changed_setting(script, saved)
  reason = reason or run.positions:obstacle(saved) or run.interruption
  if not reason then return saved end
  if run.options.keep_state then return keep_state(run, saved, reason) end
  if setting == "declaration" then stop.for_mismatch(reason, "state") end
  if setting == "schema" then
    check_loss(checkpoint, saved, reason)
    return nil, reason
  end
  local loss = run.positions:loss(saved)
  if loss then errors.fail("policy", STOP, reason, loss, KEEP) end
  return nil, reason
end

return resume
