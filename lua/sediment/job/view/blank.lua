-- Makes a job's very first build fast.
--
-- In a first build, each view starts out *blank*: it is empty, and so is its memo. The phase `rows`
-- then visits each row exactly once, so no row has old results, and the job never reads the memo.
-- It therefore appends only to the memo's log, and builds the memo's table by one sort at the end.
--
-- A change would have to read the memo, so new records wait while a blank view is being filled.
-- Blankness is never saved. If the build is interrupted, the next run continues it as usual.
local budget = require "sediment.job.view.budget"
local core = require "sediment.core"
local ends = require "sediment.job.input.ends"
local memo_files = require "sediment.job.view.memo_files"

local blank = {}

local SORT_STEPS = 30 -- in one slice
local TOTALS_BYTES_MAX = 16 * 1024 * 1024 -- about 130,000 groups

-- Two limits for reserve_keys. It reserves at most this many times the keys that the view has,
local GROWTH_MAX = 64

-- and at most one key for this many free bytes of the disk, so that it cannot fill the disk.
local DISK_BYTES_PER_KEY = 1000

--- Whether the view is blank, and its pass has begun.
---@param view sediment.view
---@return boolean
function blank.is_filling(view)
  local has_begun_phase = view.after ~= nil
  return view.is_blank and (has_begun_phase or view.has_visited_rows)
end

--- Ends the view's blankness. Call it before any write that is not a visit of the phase `rows`.
---@param view sediment.view
function blank.finish(view)
  view.is_blank = false
  view.memo.is_log_only = false
  view.out.kv.map:expect(0) -- This undoes reserve_keys.
end

-- ---- records ----

--- Whether new records wait, because a blank view is being filled.
---@param job sediment.view.job
---@return boolean
function blank.holds_records(job)
  return job.busy_view ~= nil and blank.is_filling(job.busy_view)
end

--- While records wait, this moves the job past those that it has written to the view. A later run
--- would otherwise have to check each of them.
---@param job sediment.view.job
function blank.skip_own_records(job)
  local run, view = job.run, assert(job.busy_view)
  for p in pairs(view.own_writes.positions) do
    local offset = view.own_writes:first_unhandled(p)
    local has_moved = run.positions:advance { [view.name] = { [p] = offset } }
    if has_moved then run.source:seek_partition(view.name, p, offset) end
  end
  job.pace()
end

-- ---- commits ----

-- The view's own file stays current for its readers. This estimates from the rows so far how many
-- keys it will have, and reserves room for those, so that it need not be rewritten again and again.
local function reserve_keys(view)
  local growth = math.min(view.from.kv:count() / view.rows_done, GROWTH_MAX)
  local affordable_keys = core.disk_room(view.job.run.options.store) / DISK_BYTES_PER_KEY
  local expected_keys = (view.out.kv:count() + view.out.commit_count) * growth
  view.out.kv.map:expect(math.floor(math.min(expected_keys, affordable_keys)))
end

--- Completes the writes of a blank view for a commit. It publishes no group yet.
---@param view sediment.view
function blank.complete_writes(view)
  -- The ledger keeps all totals in memory, because it cannot read them back from the memo.
  local totals_bytes = view.ledger:save_groups()
  view.has_many_groups = totals_bytes > TOTALS_BYTES_MAX
  view.out:count_writes()
  if blank.is_filling(view) then view.memo:drop_file() end
  if view.rows_done > 0 then reserve_keys(view) end
end

-- ---- the end ----

--- Takes a slice of the sort that builds the memo's file. At its end the view is no longer blank.
---@param view sediment.view
function blank.sort_memo(view)
  view.memo_sort = view.memo_sort or {}
  for _ = 1, SORT_STEPS do
    if memo_files.build_step(view.memo.kv.map, view.memo_sort) == "done" then
      blank.finish(view)
      -- The records that have waited come next, so that no view gets ready with outdated rows.
      view.awaited_ends = ends.of(view.job.run.source.topics)
      return
    end
    if budget.must_pause(view.job) then return end
  end
end

return blank
