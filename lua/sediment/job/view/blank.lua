-- Makes a job's very first build fast.
--
-- In a first build, each view starts out *blank*: it is empty, and so is its memo. The phase `rows`
-- then visits each row exactly once, so no row has old results, and the job never reads the memo.
-- Nobody can read the view yet either. Commits therefore append to both logs without updating their
-- files, and one sort builds each file at the end. The ledger keeps the totals of all groups in
-- memory meanwhile.
--
-- A change would have to read the memo, so new records wait while a blank view is being filled.
-- Blankness is never saved. The next run continues an interrupted build as an ordinary rebuild.
local budget = require "sediment.job.view.budget"
local ends = require "sediment.job.input.ends"
local table_files = require "sediment.job.view.table_files"

local blank = {}

--- Whether a blank view is *being filled*. That lasts from the start of its phase `rows` until the
--- sort of its files, which follows that phase, has ended.
---@param view sediment.view
---@return boolean
function blank.is_filling(view)
  -- A blank view runs only the phase `rows`. `has_begun_phase` is true during that phase, and
  -- `has_visited_rows` during the sort that follows.
  local is_in_rows_phase = view.has_begun_phase
  local is_past_rows_phase = view.has_visited_rows
  return view.is_blank and (is_in_rows_phase or is_past_rows_phase)
end

--- Ends the view's blankness. Call it before any write that is not a visit of the phase `rows`.
---@param view sediment.view
function blank.finish(view)
  view.is_blank = false
  view.memo.is_log_only, view.out.is_log_only = false, false -- Commits update the files again.
end

-- ---- records ----

--- Whether new records wait, because a blank view is being filled.
---@param job sediment.view.job
---@return boolean
function blank.delays_records(job)
  return job.busy_view ~= nil and blank.is_filling(job.busy_view)
end

--- Call it while new records wait. It moves the job's position in the busy view's topic past the
--- records that the job itself has written. A later run would otherwise have to check whether each
--- of them is an outside write.
---@param job sediment.view.job
function blank.skip_own_records(job)
  local run, view = job.run, assert(job.busy_view)
  for partition in pairs(view.handled_output.positions) do
    local offset = view.handled_output:first_unhandled(partition)
    local has_moved = run.positions:advance { [view.name] = { [partition] = offset } }
    if has_moved then run.source:seek_partition(view.name, partition, offset) end
  end
  job.pace()
end

-- ---- commits ----

-- A view stops being blank once the totals in its ledger take more memory than this.
local TOTALS_BYTES_MAX = 16 * 1024 * 1024 -- about 130,000 groups

--- Completes the writes of a blank view for a commit. It publishes no group yet.
---@param view sediment.view
function blank.complete_writes(view)
  -- This writes the changed totals to the memo, and returns the memory that all of them take.
  local totals_bytes = view.ledger:save_groups()
  view.has_large_totals = totals_bytes > TOTALS_BYTES_MAX
  view.out:count_writes()
  if not blank.is_filling(view) then return end
  view.memo:stop_updating_file()
  view.out:stop_updating_file()
end

-- ---- the end ----

--- Whether the view must stop being blank, so that the job can read its memo. That is due before
--- any phase but `rows`, and once the totals no longer fit in memory.
---@param view sediment.view
---@param phase string
---@return boolean
function blank.needs_files(view, phase)
  return view.is_blank and (phase ~= "rows" or view.has_large_totals)
end

local SORT_STEPS_PER_SLICE = 30

local function take_step(view)
  local goals = view.file_goals
  if table_files.build_step(view.memo.kv.map, goals.memo) == "more" then return "more" end
  return table_files.build_step(view.out.kv.map, goals.out)
end

--- Takes a slice of the sorts that build the two files. At their end the view is no longer blank.
---@param view sediment.view
function blank.build_files(view)
  view.file_goals = view.file_goals or { memo = {}, out = {} }
  for _ = 1, SORT_STEPS_PER_SLICE do
    if take_step(view) == "done" then
      blank.finish(view)
      -- The job first reads the records that have waited. Otherwise the view could become ready
      -- with outdated rows.
      view.awaited_ends = ends.of(view.job.run.source.topics)
      return
    end
    if budget.must_pause(view.job) then return end
  end
end

return blank
