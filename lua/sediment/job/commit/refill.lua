-- Tells other programs whether a job's declared tables are complete, by the status of their topics
-- (table/view_status.lua). From before the job empties a table until it has caught up, the status
-- is `refilling`, and their reads raise. It is then `filled`, which only makes `ready()` true.
local core = require "sediment.core"
local declared = require "sediment.job.declared"
local errors = require "sediment.base.errors"
local other_writers = require "sediment.job.commit.other_writers"
local raw = require "sediment.topic.raw"
local tasks = require "sediment.scheduler.tasks"
local view_status = require "sediment.table.view_status"

local refill = {}

local function topic_of(run, name)
  local store = run.options.store
  return raw.find_topic(store, name)
end

local function is_refilling(topic) return core.view_status(topic) == "refilling" end

--- Call it before the job empties its tables.
---@param run sediment.job.run
function refill.begin(run)
  if run.is_cluster then return end
  for name in pairs(declared.to_empty(run)) do
    local topic = topic_of(run, name)
    if topic then errors.must(tasks.set_view_status(topic, "refilling")) end
  end
end

local function may_take_over(run, tbl)
  local has_option = run.options.keep_state or other_writers.from_of(run)
  if not (has_option and declared.is_emptied(run.script, tbl.name)) then return false end
  return not other_writers.find_present(run, tbl)
end

--- Lets the job itself read a table that it is refilling, or may take over.
---@param job sediment.job.table_job
---@param tbl table
function refill.allow_reads(job, tbl)
  local run = job.run
  if run.is_cluster or run.views then return end
  local is_own = job.record.outputs[tbl.name]
  if not (is_own and run.phase == "emptying" or is_refilling(tbl.topic)) then return end
  if not (is_own or may_take_over(run, tbl)) then return end
  tbl.is_unchecked = true
  view_status.refilling_runs[run] = true
  if tbl.map then core.map_ignore_status(tbl.map) end -- Its reads then keep their short paths.
end

-- A table that the job only reads may be another job's, which decides when it is complete.
local function announce(run, name)
  local topic = topic_of(run, name)
  local status = topic and not core.is_filled(topic) and core.view_status(topic)
  if status == "refilling" and run.output.history.outputs[name] then
    errors.must(tasks.set_view_status(topic, "filled"))
  elseif status == "none" then
    tasks.set_view_status(topic, "filled") -- On a full disk, the next run tries again.
  end
end

--- Call it when all that the job has done is committed, which is durable.
---@param job sediment.job.table_job
function refill.end_if_caught_up(job)
  local run = job.run
  if run.is_cluster or run.views or run:is_starting_again() then return end
  if job.has_announced or not run.positions.has_read_backlog then return end
  for name in pairs(run.script.tables or {}) do announce(run, name) end
  job.has_announced = true
end

return refill
