-- Decides whether a job with tables resumes from its group's commits, starts again, or must stop.
-- Its tables are cleared unasked only if the log can rebuild them.
local check = require "sediment.base.check"
local declared = require "sediment.job.declared"
local errors = require "sediment.base.errors"
local history = require "sediment.job.output.history"
local job_commit = require "sediment.metadata.job_commit"
local job_script = require "sediment.job.script"
local job_topic = require "sediment.metadata.job_topic"
local old_encodings = require "sediment.job.commit.old_encodings"
local output_warnings = require "sediment.job.output.warnings"
local partitions = require "sediment.job.input.partitions"
local position = require "sediment.topic.position"
local stop = require "sediment.job.commit.stop"

local MOVED = "warning: a seek of its group has moved the job; its tables and its output are " ..
  "unchanged, so records that it reads again count twice"
local REREAD = "warning: the job reads each partition without a valid commit from its start; " ..
  "records that it has read before count twice"
local NO_CHECKPOINT = "warning: the checkpoint of the last commit is not at hand; the job " ..
  "continues without its state, and assumes that its schema is unchanged"
local NO_RECORD = "warning: the job's record in topic " .. job_topic.NAME .. " is gone; the job " ..
  "continues from its commits, which may not identify all of its tables"
local REWOUND = "a seek of its group has moved the job to the log start"
local NEW_SCHEMA = "the script's schema has changed"
local HAD_STATE = "its state is in a checkpoint, but the script now has checkpoint = false"
local LOST = "its offsets in topic '%s' are gone, but its output topic '%s' has records; " ..
  "the group was deleted or has expired, or that input was recreated"

local NONE = {}

-- ---- the saved positions ----

local function position_of(committed)
  local commit = committed.job or NONE
  local at = commit.at and position.decode(commit.at) or old_encodings.position(commit)
  ---@cast at sediment.job.position
  at.offset, at.first = committed.offset, commit.start or commit.first
  at.floor = at.floor or committed.purge_floor or -1
  return at
end

-- A topic that the script did not read for a while may have a commit from before a new start.
local function is_outdated(committed, epoch)
  local serial = committed.job and committed.job.serial
  return serial ~= nil and epoch ~= nil and serial < epoch
end

local function was_moved(job, topic, committed)
  if job_commit.is_moved(committed.metadata) then return true end
  return not committed.job and job.record.inputs[topic] ~= nil -- by Kafka's tools
end

-- Returns the positions, whether a seek has set any, and whether it may have rewound one.
local function positions_of(job)
  local positions, is_moved, is_rewound = {}, false, false
  for _, input in ipairs(job.run.positions.inputs) do
    local committed = partitions.find(job.commits, input)
    if committed and not is_outdated(committed, job.record.facts.epoch) then
      partitions.set(positions, input.topic, input.partition, position_of(committed))
      if was_moved(job, input.topic, committed) then
        is_moved = true
        is_rewound = is_rewound or committed.metadata ~= job_commit.MOVED_ELSEWHERE
      end
    end
  end
  return positions, is_moved, is_rewound
end

-- The tables still count its records, but starting again would not read them.
local function has_former_input(job)
  if not job.run.script.is_declared or job.record.facts.schema ~= job.schema then return false end
  local former = check.copy_with(job.record.inputs, false)
  for _, topic in ipairs(job.run.script.reads) do former[topic] = nil end
  return next(former) ~= nil
end

local function is_at_start(job, positions)
  for _, input in ipairs(job.run.positions.inputs) do
    local at = partitions.find(positions, input)
    if at and at.offset > input.start then return false end
    -- Retention has moved the start of a partition that the seek has left alone.
    local is_unmoved = at and partitions.find(job.commits, input).job
    if is_unmoved and at.offset > (at.first or 0) then return false end
  end
  return true
end

-- ---- what has changed ----

local function lacks_commits(job, topic)
  local commits = job.commits[topic] or NONE
  local count = tonumber(job.record.inputs[topic])
  if not count then return false end
  for p = 0, count - 1 do
    if not commits[p] then return true end
  end
  return false
end

local function used_output(job)
  local store = job.run.options.store
  for _, name in ipairs(check.sorted_keys(job.record.outputs)) do
    local topic = errors.unless("unknown_topic", store.topic, store, name)
    if topic and output_warnings.may_have_records(topic, job.run.is_cluster) then return name end
  end
end

-- Returns why the job would repeat its output if it read a partition from its start, or nil.
local function lost_offsets(job)
  for _, topic in ipairs(job.run.script.reads) do
    local output = lacks_commits(job, topic) and used_output(job)
    if output then return LOST:format(topic, output) end
  end
end

-- `copy --group` carries the commits of one input at a time.
local function is_partly_copied(job, positions)
  if not job.record.newest.copied then return false end
  for _, topic in ipairs(job.run.script.reads) do
    if not positions[topic] then return true end
  end
  return false
end

-- For a group whose last run may have had a checkpoint.
local function change_from_checkpoint(job)
  local script, last = job.run.script, job.record.newest
  if job.file and job.file:load() then
    local has_old_schema = job.file:decode({}).schema ~= (script.schema or "")
    if has_old_schema and not job.record.facts.serial then return NEW_SCHEMA end
    local had_state = last.first or not job_script.is_empty_state(job.file:decode {})
    return had_state and HAD_STATE or nil
  end
  if last.token and (script.schema or not last.state) then job.run.notify(NO_CHECKPOINT) end
  if last.first or last.erased then return HAD_STATE end
end

local function change_of_script(job)
  local facts = job.record.facts
  if facts.serial and facts.schema ~= job.schema then return NEW_SCHEMA end
  if not job.record.newest.serial then return change_from_checkpoint(job) end
end

-- A consumer interrupts a run for tombstones that it has missed while reading.
local function obstacle(run, saved)
  local reason, verdict = run.positions:obstacle(saved)
  if reason then return reason, verdict end
  if run.interruption then return run.interruption, "missed" end
end

-- ---- the decision ----

local function keep_tables(run, saved, reason, verdict, has_lost_offsets)
  saved.incomplete_log = has_lost_offsets or run.positions:loss(saved) ~= nil
  if has_lost_offsets or partitions.is_other_log(verdict) then run.notify(REREAD) end
  run.positions:adapt(saved)
  return saved, reason
end

local function start_again(run, saved, reason, verdict)
  local loss = run.positions:loss(saved)
  if not declared.can_reset(run) then
    -- Windows ignore tombstones, and a compacted log cannot rebuild their totals.
    local can_rebuild = verdict == "missed" and not (loss or run.windows)
    stop.with_tables(reason .. ", and it has no on_reset", can_rebuild)
  end
  if loss and reason ~= NEW_SCHEMA then
    stop.with_tables(reason .. ", and the log cannot rebuild its tables: " .. loss)
  end
  if loss then run.notify("warning: the new state is incomplete: " .. loss) end
  return nil, reason
end

--- The method `load` of sediment.job.storage.
---@param job sediment.job.table_job
---@return sediment.job.saved? saved
---@return string? reason
return function(job)
  local run, facts = job.run, job.record.facts
  if run.from ~= nil then return nil, "--from moves the job" end
  local positions, is_moved, is_rewound = positions_of(job)
  if is_rewound and is_at_start(job, positions) then
    run.from = "earliest"
    return nil, REWOUND
  end
  if is_moved then run.notify(MOVED) end
  local lost = lost_offsets(job)
  if not (lost or next(job.commits)) then return nil, run.interruption end
  if job.record.is_missing then run.notify(NO_RECORD) end
  if not lost and is_partly_copied(job, positions) then run.notify(REREAD) end

  local saved = {
    positions = positions, caught_up = job.record.newest.time or run.positions.began,
    history = history.of_table_job(facts), own = job_commit.map_of(facts.own),
    resetting = facts.resetting, incomplete_log = facts.incomplete or has_former_input(job),
    is_done = facts.done == true and job.record.newest.token ~= nil,
  }
  -- An operator who has moved every partition has chosen to continue with the tables as they are.
  local is_all_moved = is_moved and not job.record.newest.token
  if is_all_moved then saved.own = {} end
  ---@type string?, string?
  local reason, verdict = lost, nil
  if not (reason or is_all_moved) then reason = change_of_script(job) end
  if not reason then reason, verdict = obstacle(run, saved) end
  if not reason then return saved end
  if run.options.keep_state then return keep_tables(run, saved, reason, verdict, lost ~= nil) end
  if lost then stop.with_tables(lost) end
  return start_again(run, saved, reason, verdict)
end
