-- A counting job without a `group`, which gets another group or a second file of its name. Its
-- topics are its own. It must stop, and never count a record twice unless --keep-state says so.
local Services = require "lifecycle.services"
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local lfs = require "lfs"

local steps, remote = {}, {}

local SCRIPT = [[
return { -- %s
  topics = { "renamed_input" }, tables = { renamed_counts = {} },
  on_record = function(_, db) assert(db.renamed_counts:incr("k", 1, { init = 0 })) end,
}]]
local OPTIONS = { keep = "--keep-state", from = "--from=earliest" }

function remote.add_renamed_input(worker)
  local topic = worker.must(worker.store():topic("renamed_input", Services.LOG))
  worker.must(topic:append("k", "", { sync = true }))
end

function remote.delete_renamed_group(worker, group)
  worker.must(worker.store():delete_group(group))
end

-- Returns the path of a new file with the job's name, and a text of its own.
local function write_script(world, name)
  local directory = "renamed" .. world:unique()
  assert(lfs.mkdir(world:path(directory)))
  local path = ("%s/%s.lua"):format(directory, name)
  disk.write(world:path(path), SCRIPT:format(directory))
  return path
end

local function check_total(world, job)
  local total = world:read_store("store").renamed_counts.values.k
  if tonumber(total) ~= job.total then fault("the total is %s, not %d", total, job.total) end
end

local function words_of(path, ...) return { "run", path, "--store", "store", ... } end

local function expect_stop(world, job, words, cause)
  local _, outcome, errors = world:command(words, true)
  if outcome ~= "failed" then fault("the job has not stopped for %s", cause) end
  if not errors:find(cause, 1, true) then fault("the stop does not name %s: %s", cause, errors) end
  check_total(world, job)
end

-- These two return the options of the next run.
local function change_group(world, step, job)
  local group = "renamed" .. world:unique()
  local path = write_script(world, group)
  expect_stop(world, job, words_of(path, OPTIONS[step.way]), ("group = %q"):format(job.group))
  if step.way == "undo" then return nil end
  world:call(step.process, "delete_renamed_group", job.group)
  expect_stop(world, job, words_of(path), job.group)
  local needs_force = step.way == "from" and job.was_kept
  if needs_force then expect_stop(world, job, words_of(path, OPTIONS.from), "--force") end
  job.group, job.path, job.position, job.was_kept = group, path, 0, step.way == "keep"
  if step.way == "from" then job.total = 0 end
  return OPTIONS[step.way], needs_force and "--force" or nil
end

local function change_file(world, step, job)
  local path = write_script(world, job.group)
  expect_stop(world, job, words_of(path), job.path)
  if step.way == "undo" then return nil end
  assert(os.remove(world:path(job.path))) -- The script has then only moved.
  job.path = path
  return nil
end

local CHANGES = { group = change_group, file = change_file }

local function run(world, job, ...)
  world:command(words_of(job.path, ...))
  job.total, job.position = job.total + job.log_end - job.position, job.log_end
  check_total(world, job)
end

local function append(world, step, job)
  world:call(step.process, "add_renamed_input")
  job.log_end = job.log_end + 1
end

local function new_job(world, step)
  local group = "renamed" .. world:unique()
  local job = { group = group, total = 0, position = 0, log_end = 0 }
  job.path = write_script(world, group)
  append(world, step, job)
  run(world, job)
  return job
end

steps.renamed_job = {
  weight = 1, creates = true,
  draw = function(r)
    return {
      process = draw.process(r), change = r:pick { "group", "file" },
      way = r:pick { "undo", "keep", "from" },
    }
  end,
  run = function(world, step)
    local job = world.stored.renamed or new_job(world, step)
    world.stored.renamed, step.way = job, step.way or "undo"
    -- A restored backup may be from before the file was moved.
    disk.write(world:path(job.path), SCRIPT:format(job.path:match "^[^/]*"))
    append(world, step, job)
    run(world, job, CHANGES[step.change or "group"](world, step, job))
  end,
}

return { steps = steps, remote = remote }
