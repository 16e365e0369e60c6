-- A job whose script is edited between its runs, and that is moved or loses a table. Its topics are
-- its own. Each edit must give the model's tables, and exactly the warning that belongs to it.
local Services = require "lifecycle.services"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local EDITS = {
  "none", "hook", "table", "input", "typo", "latest", "earliest", "schema", "retention",
  "lost_table", "lost_table",
}
local WARNINGS = {
  table = "was declared after", input = "in place of", typo = "sets records aside",
  deleted = "state is incomplete", discarded = "cannot rebuild the old tables",
}

local function script(request)
  local function count(tbl, key) assert(tbl:incr(key, 1, { init = 0 })) end
  return {
    group = "edited", topics = { request.input }, schema = request.schema,
    dead_letter = "edited_letters", commit_every = 2,
    tables = { edited_counts = {}, edited_last = {}, edited_added = request.has_table and {} },
    on_record = function(_, db)
      count(db[request.has_typo and "edited_cuonts" or "edited_counts"], "records")
      assert(db.edited_last:put("record", "seen"))
      if request.has_table then count(db.edited_added, "records") end
    end,
    on_done = request.has_hook and function(db) count(db.edited_counts, "runs") end,
  }
end

function remote.prepare_edit(worker, request)
  local topic = worker.must(worker.store():topic(request.input, Services.LOG))
  if request.edit == "retention" then worker.must(topic:delete_records(topic:latest())) end
  if request.edit == "lost_table" then worker.must(worker.store():delete_topic "edited_last") end
  for _ = 1, request.count do worker.must(topic:append("k", "", { sync = true })) end
end

function remote.run_edited(worker, request)
  local options = { from = request.from, keep_state = request.keep_state }
  local job = worker.must(worker.store():job(script(request), options))
  local done, message, code = job:wait()
  worker.must(job:close())
  worker.must(done, message, code)
  return table.concat(job:stats().warnings, "\n")
end

-- ---- the model ----

local function can_rebuild(job)
  return not (job.is_incomplete or job.start > job.first or job.wrote and job.runs)
end

local function start_again(job, at, warnings)
  warnings.deleted = job.start > 0 and job.has_run or nil
  job.first, job.position, job.is_incomplete = at, at, at > job.start
  job.records, job.added, job.runs, job.wrote, job.is_late = nil, nil, nil, false, false
end

local function add(total, count) return count > 0 and (total or 0) + count or total end

local function read_on(job, request, warnings)
  local count = job.log_end - job.position
  job.position, job.has_run = job.log_end, true
  if job.has_hook then job.runs = add(job.runs, 1) end
  if request.has_typo then
    warnings.typo = true
    return
  end
  job.records, job.wrote = add(job.records, count), job.wrote or count > 0
  if not job.has_table or count == 0 then return end
  job.added, warnings.table, job.is_late = add(job.added, count), job.is_late or nil, false
end

local function edit_script(job, edit, warnings)
  if edit == "hook" then job.has_hook = not job.has_hook or nil end
  if edit == "retention" then job.start = job.log_end end
  if edit == "schema" then job.schema = job.schema + 1 end
  if edit == "table" and not job.has_table then
    job.has_table, job.is_late = true, job.position > job.first
  end
  if edit ~= "input" then return end
  job.inputs, job.is_incomplete, warnings.input = job.inputs + 1, true, true
  job.start, job.first, job.position, job.log_end = 0, 0, 0, 0
end

-- Returns whether the job must stop.
local function decide(job, edit, warnings)
  if edit == "lost_table" and not can_rebuild(job) then return true end
  local is_discarded = edit == "schema" and not can_rebuild(job)
  if edit == "latest" then start_again(job, job.log_end, warnings) end
  if edit == "earliest" or edit == "schema" or edit == "lost_table" then
    start_again(job, job.start, warnings)
  end
  warnings.discarded = is_discarded and not warnings.deleted or nil
  return false
end

-- ---- checking ----

local function check_tables(world, job)
  local logs = world:read_store "store"
  local expected = {
    edited_counts = { records = job.records, runs = job.runs },
    edited_added = { records = job.added },
  }
  for name, values in pairs(expected) do
    local got = model.describe(logs[name] and logs[name].values or {})
    local wanted = model.describe(values)
    if got ~= wanted then fault(name .. " has %s, not %s", got, wanted) end
  end
end

local function check_warnings(log, warnings)
  for name, text in pairs(WARNINGS) do
    if (log:find(text, 1, true) ~= nil) ~= (warnings[name] == true) then
      fault("the warning '%s' is wrong in: %s", name, log)
    end
  end
end

local function expect_stop(world, step, request, before)
  local _, code = world:call(step.process, "run_edited", request, { policy = true })
  if not code then fault "the job has discarded tables that its log cannot rebuild" end
  check_tables(world, before)
  request.keep_state = true
end

steps.edited_job = {
  weight = 4, creates = true,
  draw = function(r)
    return { count = r:int(1, 4), process = draw.process(r), edit = r:pick(EDITS) }
  end,
  run = function(world, step)
    local job = world.stored.edited
      or { schema = 1, inputs = 1, start = 0, first = 0, position = 0, log_end = 0 }
    world.stored.edited = job
    -- The other edits concern a job that has written its tables.
    local edit, warnings = (job.wrote or step.edit == "hook") and step.edit or "none", {}
    local before = model.copy(job)
    edit_script(job, edit, warnings)
    local request = {
      edit = edit, count = step.count or 1, input = "edited_input" .. job.inputs,
      schema = job.schema, has_table = job.has_table, has_hook = job.has_hook,
      has_typo = edit == "typo", from = (edit == "latest" or edit == "earliest") and edit or nil,
    }
    world:call(step.process, "prepare_edit", request)
    job.log_end = job.log_end + request.count
    if decide(job, edit, warnings) then expect_stop(world, step, request, before) end
    job.is_incomplete = job.is_incomplete or request.keep_state and job.start > job.first
    read_on(job, request, warnings)
    check_warnings(world:call(step.process, "run_edited", request), warnings)
    check_tables(world, job)
    world:count("events", "edits of a script: " .. edit)
  end,
}

return { steps = steps, remote = remote }
