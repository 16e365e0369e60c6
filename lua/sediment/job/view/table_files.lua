-- Builds the table file of a view or a memo in steps. A blank view leaves both without one
-- (blank.lua), and store:kv would build it in one long call. In this file, a `map` is the C object
-- for a table's file, not a kind of view. It can be opened before the file exists.
local budget = require "sediment.job.view.budget"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local memo = require "sediment.job.view.memo"
local raw = require "sediment.topic.raw"
local steps = require "sediment.table.shared.update_steps"

local table_files = {}

--- Takes one step of the build, without waiting for the table's lock. Returns "done" at the end,
--- and also if the step cannot continue, as when another process has the lock. An ordinary read of
--- the table then finishes the file.
---@param map any the table's file, which keeps all that the steps have built
---@param goal table pass an empty one, and then the same one again. The first step notes in it how
--- far the file must get, so that later appends cannot prolong the build
---@return "more"|"done"
function table_files.build_step(map, goal)
  local may_wait = false
  local status
  status, goal.build, goal.cut = map:step(may_wait, goal.build, goal.cut)
  return status == steps.MORE and "more" or "done"
end

-- Lists the names of the tables that the job will open (opening.lua):
--  * the memos of earlier scripts, which are among the outputs in the job's record;
--  * the present views and their memos.
local function list_tables(job)
  local names = {}
  for _, name in ipairs(check.sorted_keys(job.run.storage.record.outputs)) do
    if name:sub(-#memo.SUFFIX) == memo.SUFFIX then table.insert(names, name) end
  end
  for _, name in ipairs(job.plan.order) do
    table.insert(names, name .. memo.SUFFIX)
    table.insert(names, name)
  end
  return names
end

local function open_map(store, name)
  local topic = raw.topic(store, name)
  return topic and errors.must(core.map_open(topic))
end

local function has_file(map) return type((map:count())) == "number" end

local function build(job, map)
  local goal = {}
  map:require_order() -- Both are read by ranges.
  while not has_file(map) and table_files.build_step(map, goal) == "more" do
    -- If the time is up, this raises. The next run then continues with the same `map`.
    budget.end_run_if_late(job)
  end
  map:close()
end

-- `locks.views` lasts from run to run, and runner.unlock closes its entries after the last run. The
-- open `map` is kept there, so that the next run can resume an unfinished build.
local function resume_build(job, name)
  local options = job.run.options
  local kept, key = options.locks.views, "file of " .. name
  kept[key] = kept[key] or open_map(options.store, name)
  if kept[key] then build(job, kept[key]) end
  kept[key] = nil
end

--- Builds each file that an interrupted first build has left missing. Call it before the tables
--- are opened. It can take several runs.
---@param job sediment.view.job
function table_files.build_missing(job)
  for _, name in ipairs(list_tables(job)) do resume_build(job, name) end
end

return table_files
