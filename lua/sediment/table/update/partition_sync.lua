-- Follows one partition by the rule of csrc/table/sync.h, for the tables that read in Lua.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"

local sync = {}

sync.TRIES = 100
sync.OVERTAKEN = "the topic keeps being compacted or deleted before it can be read; try again"

-- A cluster does not report when it removes a tombstone. A table that remembers some therefore
-- rebuilds after delete.retention.ms, but no more often than this.
local REFRESH_MS = 3600 * 1000

--- How far a table has read a partition.
---@class sediment.table.progress
---@field position? integer nil if the partition must be read from its start
---@field checked integer
---@field start integer
---@field is_empty boolean
---@field read_at? number when it last reached the log end, by the monotonic clock
---@field kept_since? number since when it remembers tombstones

---@class sediment.table.bounds
---@field start integer
---@field log_end integer
---@field purge_floor integer -1 on a cluster
---@field checked integer the table's, from now on

--- The functions return true, or false if the round must start again. `advance` comes before each
--- `read` and before `finish`.
---@class sediment.table.partition_follower
---@field progress fun(round: table, p: integer): sediment.table.progress|false
---@field rebuild fun(round: table, p: integer, bounds: sediment.table.bounds, why: string): boolean
---@field advance fun(round: table, p: integer, bounds: sediment.table.bounds): boolean
---@field read fun(round: table, p: integer, bounds: sediment.table.bounds): boolean
---@field finish fun(round: table, p: integer, bounds: sediment.table.bounds, ms: integer): boolean

--- Returns "read" or "finish", or why to rebuild: "ahead", "missed" or "unread".
---@param tbl table
---@param p integer
---@param progress sediment.table.progress
---@param reads integer
---@return string action
---@return sediment.table.bounds
function sync.next(tbl, p, progress, reads)
  local read_at
  if reads == 0 then read_at = progress.read_at or nil end
  if read_at and progress.kept_since then
    read_at = math.min(read_at, progress.kept_since + REFRESH_MS)
  end
  local start, log_end, floor, cleaned_end = backend.bounds(tbl, p, read_at)
  local action, checked = "unread", 0
  if progress.position then
    action, checked = core.sync_next(start, log_end, floor, cleaned_end,
      progress.position, progress.checked, progress.start, progress.is_empty, reads)
  end
  if not cleaned_end then floor = -1 end
  return action, { start = start, log_end = log_end, purge_floor = floor, checked = checked }
end

local function noting_gaps(reader, round, p, from, to)
  return {
    next = function()
      local offset, key, value, timestamp, headers = reader:next()
      if (offset or to) > from then round.gap_in = p end
      from = (offset or to) + 1
      return offset, key, value, timestamp, headers
    end,
    position = function() return reader:position() end,
    close = function() return reader:close() end,
  }
end

--- Opens a reader that stops before `to`. If the log does not report compaction, it sets
--- `round.gap_in` when an offset has no record.
---@param round sediment.table.round
---@param p integer
---@param from integer
---@param to? integer
---@param is_mark? boolean whether to return only the last record of each key
---@return table reader
function sync.reader(round, p, from, to, is_mark)
  local tbl = round.tbl
  local timeout
  if tbl.fetch_timeout then timeout = tbl.fetch_timeout:claim() end
  local reader = failures.must(
    tbl.log.reader(tbl.topic, p, from, is_mark or false, to, tbl.keep_lease, timeout))
  if not to or tbl.log.reports_compaction then return reader end
  if not is_mark then return noting_gaps(reader, round, p, from, to) end
  round.gap_in = p
  return reader
end

-- As sync.next, but within the round's cut.
local function next_action(round, p, progress, reads)
  local action, bounds = sync.next(round.tbl, p, progress, reads)
  local goal = round.cut[p + 1]
  -- With exact bounds, sync.next knows when records past the cut are needed.
  if not goal or round.tbl.log.reports_compaction then return action, bounds end
  local may_lack_records = round.gap_in == p or bounds.start > (progress.start or -1)
  if may_lack_records and bounds.log_end > goal then round.may_lack_successors = true end
  if action == "read" and progress.position >= goal then return "finish", bounds end
  return action, bounds
end

-- The time that this takes does not make a verification due, or a slow link would carry each last
-- batch twice.
local function download(round, p, follower, action, bounds)
  if action == "read" and not follower.advance(round, p, bounds) then return false end
  local tbl, began_ms = round.tbl, core.monotonic_ms()
  local read = action == "read" and follower.read or follower.rebuild
  if not read(round, p, bounds, action) then return false end
  local now = core.monotonic_ms()
  if tbl.verified_ms < now then
    tbl.verified_ms = math.min(now, tbl.verified_ms + now - began_ms)
  end
  return true
end

---@param round sediment.table.round
---@param p integer
---@param follower sediment.table.partition_follower
---@return boolean? done false if the round must start again
function sync.partition(round, p, follower)
  local reads, began_ms = 0, core.monotonic_ms()
  for _ = 1, sync.TRIES do
    local progress = follower.progress(round, p)
    if not progress then return false end
    local action, bounds = next_action(round, p, progress, reads)
    if action == "finish" then
      return follower.advance(round, p, bounds) and follower.finish(round, p, bounds, began_ms)
    end
    local done, message, code =
      failures.results(pcall(download, round, p, follower, action, bounds))
    if code ~= "offset_out_of_range" then -- Otherwise the log start has moved meanwhile.
      if not failures.must(done, message, code) then return false end
      reads = reads + 1
    end
  end
  failures.transient("busy", sync.OVERTAKEN)
end

return sync
