-- A job whose script is edited between its runs, and that is moved or loses a table. Its topics are
-- its own. It must stop exactly when the model does, and each way out must give the model's tables.
local Services = require "lifecycle.services"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local EDITS = {
  "none", "hook", "table", "input", "typo", "latest", "earliest", "schema", "retention",
  "lost_table", "lost_table", "lost_backlog",
}
local CAUSES = { -- what the message of each stop must have
  table = "was declared after", input = "in place of", lost_backlog = "before they were read",
  lost_table = "edited_last", discard = "force = true",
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
  if request.edit == "lost_backlog" then worker.must(topic:append("k", "")) end
  if request.deletes_input then worker.must(topic:delete_records(topic:latest())) end
  if request.edit == "lost_table" then worker.must(worker.store():delete_topic "edited_last") end
  for _ = 1, request.count do worker.must(topic:append("k", "", { sync = true })) end
end

function remote.run_edited(worker, request)
  local options = { from = request.from, keep_state = request.keep_state, force = request.force }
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

local function start_again(job, at)
  job.first, job.position, job.is_incomplete = at, at, at > job.start
  job.records, job.added, job.runs, job.wrote = nil, nil, nil, false
end

local function add(total, count) return count > 0 and (total or 0) + count or total end

local function read_on(job, has_typo)
  local count = job.log_end - math.max(job.position, job.start)
  job.position = job.log_end
  if job.has_hook then job.runs = add(job.runs, 1) end
  if has_typo then return end
  job.records, job.wrote = add(job.records, count), job.wrote or count > 0
  if job.has_table then job.added = add(job.added, count) end
end

local function apply(world, job, edit)
  if edit == "hook" then job.has_hook = not job.has_hook or nil end
  if edit == "lost_backlog" then job.log_end = job.log_end + 1 end
  if edit == "retention" or edit == "lost_backlog" then job.start = job.log_end end
  if edit == "schema" then job.schema = job.schema + 1 end
  if edit == "table" then job.has_table = true end
  if edit ~= "input" then return end
  job.input = "edited_input" .. world:unique()
  job.start, job.first, job.position, job.log_end = 0, 0, 0, 0
end

local function undo(job, edit, before)
  job.schema, job.has_table = before.schema, before.has_table
  if edit ~= "input" then return end
  for _, field in ipairs { "input", "start", "first", "position", "log_end" } do
    job[field] = before[field]
  end
end

local function choose_edit(job, edit)
  if edit == "table" and job.has_table then return "none" end
  -- The other edits concern a job that has written its tables.
  return (job.wrote or edit == "hook") and edit or "none"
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

local function request_of(job, edit, options)
  return {
    input = job.input, schema = job.schema, has_table = job.has_table, has_hook = job.has_hook,
    has_typo = edit == "typo", from = options.from, keep_state = options.keep_state,
    force = options.force,
  }
end

local function expect_stop(world, step, request, cause, before)
  local _, code, message = world:call(step.process, "run_edited", request, { policy = true })
  if not code then fault("the job has not stopped for the cause %s", cause) end
  if not message:find(CAUSES[cause], 1, true) then fault("not the cause %s: %s", cause, message) end
  check_tables(world, before)
  world:count("events", "stops of an edited job: " .. cause)
end

-- Expects each stop that the edit causes, and takes the step's way out. Returns the options with
-- which the job then runs.
local function get_past_stops(world, step, job, edit, before)
  local options = { from = (edit == "latest" or edit == "earliest") and edit or nil }
  local function stop(cause)
    expect_stop(world, step, request_of(job, edit, options), cause, before)
  end
  local is_mismatch = edit == "table" or edit == "input"
  local is_loss = edit == "lost_backlog" or edit == "lost_table" and not can_rebuild(job)
  if is_mismatch or is_loss then stop(edit) end
  if is_loss or is_mismatch and step.way == "keep" then
    local lacks_input = edit == "input" or edit == "lost_table" and job.start > job.first
    job.is_incomplete = job.is_incomplete or lacks_input
    return { keep_state = true }
  end
  if is_mismatch and step.way == "from" then options.from = "earliest" end
  local starts_again = options.from or edit == "schema" or edit == "lost_table"
  local discards = starts_again and not can_rebuild(job)
  if discards then stop "discard" end
  if (is_mismatch or discards) and step.way == "undo" then
    undo(job, edit, before)
    return {}
  end
  options.force = discards or nil
  if starts_again then start_again(job, edit == "latest" and job.log_end or job.start) end
  return options
end

steps.edited_job = {
  weight = 4, creates = true,
  draw = function(r)
    return {
      count = r:int(1, 4), process = draw.process(r), edit = r:pick(EDITS),
      way = r:pick { "undo", "keep", "from" },
    }
  end,
  run = function(world, step)
    local job = world.stored.edited
      or { schema = 1, input = "edited_input", start = 0, first = 0, position = 0, log_end = 0 }
    world.stored.edited, step.count, step.way = job, step.count or 1, step.way or "undo"
    local edit, before = choose_edit(job, step.edit), model.copy(job)
    apply(world, job, edit)
    world:call(step.process, "prepare_edit", {
      edit = edit, count = step.count, input = job.input,
      deletes_input = edit == "retention" or edit == "lost_backlog",
    })
    job.log_end = job.log_end + step.count
    local options = get_past_stops(world, step, job, edit, before)
    read_on(job, edit == "typo")
    local warnings = world:call(step.process, "run_edited", request_of(job, edit, options))
    if (warnings:find "sets records aside" ~= nil) ~= (edit == "typo") then
      fault("the warning about dead letters is wrong in: %s", warnings)
    end
    check_tables(world, job)
    world:count("events", "edits of a script: " .. edit)
  end,
}

return { steps = steps, remote = remote }
