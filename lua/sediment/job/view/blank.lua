-- Makes a job's very first build fast.
--
-- In a first build, each view starts out *blank*: it is empty, and so is its memo. The phase `rows`
-- then visits each row exactly once, so no row has old results, and the job never reads the memo.
-- Commits therefore append to the memo's log without updating its file, and one sort builds that
-- file at the end. The ledger keeps the totals of all groups in memory meanwhile.
--
-- A change would have to read the memo, so new records wait while a blank view is being filled.
-- Blankness is never saved. The next run continues an interrupted build as an ordinary rebuild.
local budget = require "sediment.job.view.budget"
local core = require "sediment.core"
local ends = require "sediment.job.input.ends"
local memo_files = require "sediment.job.view.memo_files"

local blank = {}

--- Whether a blank view is *being filled*. That lasts from the start of its phase `rows` until the
--- sort of its memo, which follows that phase, has ended.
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
  view.memo.is_log_only = false -- Commits update the memo's file again.
  view.out.kv.map:expect(0) -- This ends the reservation that reserve_keys, below, has made.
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

-- Unlike the memo's file, that of the view is updated by each commit. This estimates the view's
-- final number of keys and reserves room for them, so that the file is not rewritten as it grows.
local function reserve_keys(view)
  -- The estimate assumes that the remaining rows add keys at the same rate as the visited ones. A
  -- few rows are a poor sample, so the factor is limited.
  local GROWTH_MAX = 64
  local growth = math.min(view.from.kv:count() / view.rows_done, GROWTH_MAX)

  -- At most one key is reserved per this much free space, so that the file cannot fill the disk.
  local DISK_BYTES_PER_KEY = 1000
  local affordable_keys = core.disk_room(view.job.run.options.store) / DISK_BYTES_PER_KEY

  local expected_keys = (view.out.kv:count() + view.out.write_count) * growth
  view.out.kv.map:expect(math.floor(math.min(expected_keys, affordable_keys)))
end

-- A view stops being blank once the totals in its ledger take more memory than this.
local TOTALS_BYTES_MAX = 16 * 1024 * 1024 -- about 130,000 groups

--- Completes the writes of a blank view for a commit. It publishes no group yet.
---@param view sediment.view
function blank.complete_writes(view)
  -- This writes the changed totals to the memo, and returns the memory that all of them take.
  local totals_bytes = view.ledger:save_groups()
  view.has_large_totals = totals_bytes > TOTALS_BYTES_MAX
  view.out:count_writes() -- This sets `write_count`, which reserve_keys uses.
  if blank.is_filling(view) then view.memo:stop_updating_file() end
  if view.rows_done > 0 then reserve_keys(view) end
end

-- ---- the end ----

--- Whether the view must stop being blank, so that the job can read its memo. That is due before
--- any phase but `rows`, and once the totals no longer fit in memory.
---@param view sediment.view
---@param phase string
---@return boolean
function blank.needs_memo_file(view, phase)
  return view.is_blank and (phase ~= "rows" or view.has_large_totals)
end

local SORT_STEPS_PER_SLICE = 30

--- Takes a slice of the sort that builds the memo's file. At its end the view is no longer blank.
---@param view sediment.view
function blank.sort_memo(view)
  view.memo_sort = view.memo_sort or {}
  for _ = 1, SORT_STEPS_PER_SLICE do
    if memo_files.build_step(view.memo.kv.map, view.memo_sort) == "done" then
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
