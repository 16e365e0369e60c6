-- Follows one partition by the rule of csrc/table/sync.h, for the tables that read in Lua.
local core = require "sediment.core"
local transient = require "sediment.base.transient"

local sync = {}

sync.TRIES = 100
sync.OVERTAKEN = "the topic keeps being compacted or deleted before it can be read; try again"

-- A cluster does not report when it removes a tombstone. A table that remembers some therefore
-- rebuilds after delete.retention.ms, but no more often than this.
local REFRESH_MS = 3600 * 1000

---@class sediment.table.place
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

--- The functions return true, false if the update must start again, or nil, message, code.
--- `advance` comes before each `read` and before `finish`.
---@class sediment.table.partition_follower
---@field place fun(round: table, p: integer): sediment.table.place|false
---@field rebuild fun(round: table, p: integer, bounds: sediment.table.bounds, why: string): ...
---@field advance fun(round: table, p: integer, bounds: sediment.table.bounds): ...
---@field read fun(round: table, p: integer, bounds: sediment.table.bounds): ...
---@field finish fun(round: table, p: integer, bounds: sediment.table.bounds, began_ms: integer): ...

--- Returns "read" or "finish", or why to rebuild: "ahead", "missed" or "unread".
---@param tbl table
---@param p integer
---@param place sediment.table.place
---@param reads integer
---@return string? action
---@return any bounds or the message
---@return string? code
function sync.next(tbl, p, place, reads)
  local read_at = reads == 0 and place.read_at or nil
  if read_at and place.kept_since then
    read_at = math.min(read_at, place.kept_since + REFRESH_MS)
  end
  local start, log_end, floor, cleaned_end = tbl.log.bounds(tbl.topic, p, read_at)
  if not start then return nil, log_end, floor end
  local action, checked = "unread", 0
  if place.position then
    action, checked = core.sync_next(start, log_end, floor, cleaned_end,
      place.position, place.checked, place.start, place.is_empty, reads)
  end
  floor = cleaned_end and floor or -1
  return action, { start = start, log_end = log_end, purge_floor = floor, checked = checked }
end

--- Opens a reader that stops before `to`. If the log does not report compaction, it sets
--- `round.gap_in` when an offset has no record.
---@param round sediment.table.update.round
---@param p integer
---@param from integer
---@param to? integer
---@param is_mark? boolean whether to return only the last record of each key
---@return table? reader, string?, string?
function sync.reader(round, p, from, to, is_mark)
  local tbl = round.tbl
  local fetch_timeout = tbl.fetch_timeout and tbl.fetch_timeout:claim() or nil
  local reader, message, code =
    tbl.log.reader(tbl.topic, p, from, is_mark or false, to, tbl.keep_lease, fetch_timeout)
  if not to or tbl.log.reports_compaction then return reader, message, code end
  if is_mark then round.gap_in = p end
  if is_mark or not reader then return reader, message, code end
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

-- The time that this takes does not make a verification due, or a slow link would carry each last
-- batch twice.
local function download(round, f, ...)
  local tbl, began_ms = round.tbl, core.monotonic_ms()
  local done, message, code = f(round, ...)
  local now, verified_ms = core.monotonic_ms(), tbl.verified_ms
  if done and verified_ms < now then
    tbl.verified_ms = math.min(now, verified_ms + now - began_ms)
  end
  return done, message, code
end

---@param round sediment.table.update.round
---@param p integer
---@param follower sediment.table.partition_follower
---@return boolean?, string?, string?
function sync.partition(round, p, follower)
  local reads, began_ms = 0, core.monotonic_ms()
  for _ = 1, sync.TRIES do
    local place = follower.place(round, p)
    if not place then return false end
    local action, bounds, code = sync.next(round.tbl, p, place, reads)
    if not action then return nil, bounds, code end
    -- With exact bounds, sync.next knows when records past the cut are needed.
    local goal = not round.tbl.log.reports_compaction and round.cut[p + 1]
    local may_lack_records = round.gap_in == p or bounds.start > (place.start or -1)
    if goal and may_lack_records and bounds.log_end > goal then round.may_lack_successors = true end
    if goal and action == "read" and place.position >= goal then action = "finish" end
    local done, message
    if action == "read" or action == "finish" then
      done, message, code = follower.advance(round, p, bounds)
      if done and action == "finish" then return follower.finish(round, p, bounds, began_ms) end
      if done then done, message, code = download(round, follower.read, p, bounds) end
    else
      done, message, code = download(round, follower.rebuild, p, bounds, action)
    end
    if done then
      reads = reads + 1
    elseif code ~= "offset_out_of_range" then
      return done, message, code
    end
  end
  return transient.fail(sync.OVERTAKEN, "busy")
end

return sync
