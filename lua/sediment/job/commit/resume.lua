-- Decides whether a job without a checkpoint resumes from its group's commits, starts again, or
-- must stop. Its tables are cleared unasked only if the log can rebuild them. Failures are raised
-- as error objects.
local errors = require "sediment.base.errors"
local history = require "sediment.job.checkpoint.history"
local inputs = require "sediment.job.input.partitions"
local job_commit = require "sediment.metadata.job_commit"
local resume = require "sediment.job.checkpoint.resume"

local resumption = {}

local HEAD = "the job cannot continue as one uninterrupted run: %s\n" ..
  "  its tables are unchanged; choose one:\n"
local STOP = HEAD .. [[
    --keep-state     continues with the tables as they are
    --from earliest  empties the windows, calls on_reset, and writes all the output again
    --from latest    does the same, but skips what the log holds]]
local STOP_FOR_REBUILD = HEAD .. [[
    define on_reset to empty the tables; the job then rebuilds them from the log
    --from earliest  writes all the output again; clear the tables and the output first
    --keep-state     continues with the tables as they are, which may keep deleted keys
    --from latest    skips what the log holds]]
local MOVED = "warning: a seek of its group has moved the job; its tables and its output are " ..
  "unchanged, so records that it reads again count twice"
local REREAD = "warning: the job reads each partition without a valid commit from its start; " ..
  "records that it has read before count twice"
local UNCHECKED = "warning: the checkpoint of the last commit is not at hand; the job " ..
  "continues without its state, and assumes that its schema is unchanged"
local REWOUND = "a seek of its group has moved the job to the log start"
local HAD_STATE = "its state is in a checkpoint, but the script now has checkpoint = false"

--- Raises because neither resuming nor starting again is safe.
---@param reason string
function resumption.stop(reason) errors.fail("policy", STOP:format(reason)) end

-- A topic that the script no longer reads keeps an older commit.
local function newest_of(commits)
  local newest
  for _, partitions in pairs(commits) do
    for _, each in pairs(partitions) do
      local commit = job_commit.parse(each.metadata)
      if commit and (not newest or (commit.serial or 0) > (newest.serial or 0)) then
        newest = commit
      end
    end
  end
  return newest or {}
end

local function byte_of(digits) return string.char(tonumber(digits, 16)) end

local function position_of(committed, commit)
  local offset, digest = (commit.witness or ""):match "^(%d+):(%w+)$"
  return {
    offset = committed.offset, floor = commit.floor or committed.purge_floor or -1,
    first = commit.start or commit.first, id = commit.id and commit.id:gsub("%x%x", byte_of),
    witness = offset and { offset = tonumber(offset), digest = digest },
  }
end

-- Returns what a checkpoint's metadata would say, and whether the group was moved.
local function saved_of(run, commits, last)
  local saved, is_moved = { positions = {}, history = history.new(true) }, false
  for _, input in ipairs(run.backlog) do
    local committed = (commits[input.topic] or {})[input.partition]
    local commit = committed and (job_commit.parse(committed.metadata) or {})
    if commit and (commit.serial or math.huge) >= (last.epoch or 0) then
      saved.positions[input.topic] = saved.positions[input.topic] or {}
      saved.positions[input.topic][input.partition] = position_of(committed, commit)
      is_moved = is_moved or committed.metadata == job_commit.MOVED
        or not commit.token and run.registration:has("input", input.topic) -- by Kafka's tools
    end
  end
  history.merge(saved.history, last)
  saved.history.tracked, saved.caught_up = true, last.time or run.began
  saved.resetting, saved.incomplete_log, saved.last = last.resetting, last.incomplete, last
  return saved, is_moved
end

local function is_at_start(run, saved)
  for _, input in ipairs(run.backlog) do
    local position = inputs.position(saved.positions, input)
    if position and position.offset > input.start then return false end
  end
  return true
end

-- Returns whether the schema has changed, and whether a checkpoint has a state that would be lost.
local function compare_script(run, last)
  if last.serial then return last.schema ~= run.schema, false end
  if run.file and run.file:load() then
    local has_new_schema = run.file:decode({}).schema ~= (run.script.schema or "")
    return has_new_schema, last.first or not run.is_empty(run.file:decode {})
  end
  if last.token and (run.script.schema or not last.state) then run.notify(UNCHECKED) end
  return false, last.first or last.erased
end

local function is_incomplete(partitions)
  local count, expected = 0, 1
  for _, each in pairs(partitions or {}) do
    local commit = job_commit.parse(each.metadata)
    count, expected = count + 1, math.max(expected, commit and commit.partitions or 0)
  end
  return count < expected
end

local function lost_offsets(run, commits)
  for _, topic in ipairs(run.script.reads) do
    local reason = is_incomplete(commits[topic]) and run.registration:objection(topic)
    if reason then return reason end
  end
end

--- As resume.load. It also sets the run's `serial` and `epoch`.
---@param run sediment.job.stateless
---@return table? saved
---@return string? reason
function resumption.load(run)
  local commits = run.location.commits()
  local last = newest_of(commits)
  local saved, is_moved = saved_of(run, commits, last)
  run.serial, run.epoch, run.previous = last.serial or 0, last.epoch, saved
  if run.from ~= nil then return nil, "--from moves the job" end
  if is_moved and is_at_start(run, saved) then
    run.from = "earliest"
    return nil, REWOUND
  end
  if is_moved then run.notify(MOVED) end
  local lost = lost_offsets(run, commits)
  if not (lost or next(commits)) then return nil, run.interruption end
  local has_new_schema, had_state = compare_script(run, last)
  local reason = lost or has_new_schema and "the script's schema has changed"
    or had_state and HAD_STATE
    or resume.changed_log(saved, run.backlog, run.began) or run.interruption
  if not reason then return saved end
  local loss = resume.loss(run, saved)
  if run.options.keep_state then
    saved.incomplete_log = (lost or loss) and true
    if lost or reason:find "recreated" then run.notify(REREAD) end
    resume.adapt(run, saved)
    return saved, reason
  end
  if lost then resumption.stop(lost) end
  if not run.script.on_reset then
    -- Windows ignore tombstones, and a compacted log cannot rebuild their totals.
    local can_rebuild = reason:find "resync" and not (loss or run.windows.list[1])
    local stop = can_rebuild and STOP_FOR_REBUILD or STOP
    errors.fail("policy", stop:format(reason .. ", and it has no on_reset"))
  end
  if loss and not has_new_schema then
    resumption.stop(reason .. ", and the log cannot rebuild its tables: " .. loss)
  end
  if loss then run.notify("warning: the new state is incomplete: " .. loss) end
  return nil, reason
end

return resumption
