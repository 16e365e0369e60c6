-- Finds expired keys whose record has left the log without a tombstone. That happens if maintenance
-- crashes while it frees a full disk (csrc/cleaner/ttl/reclaim.h). Only a table that has read such
-- a record still knows its key.
--
-- The record lies at or below the purge floor, which need not have moved. So the table keeps going
-- round its keys, a bounded number in each second.
local expiry = require "sediment.table.rules.expiry_events"
local lock = require "sediment.table.update.lock"
local lookahead = require "sediment.table.memory.lookahead"
local origins = require "sediment.table.memory.origins"
local table_snapshot = require "sediment.table.memory.snapshot"

local reclaimed = {}

local PAUSE_MS, ROWS, FETCHES = 1000, 2000, 16

--- The search in one partition.
---@class sediment.table.search
---@field floor integer the purge floor at its last step
---@field time integer of that step, by the store's clock
---@field row integer where it continues in `origins`
---@field has_expiry boolean
---@field config_version any

local function is_due(search, now) return math.abs(now - search.time) >= PAUSE_MS end

--- Whether an update has work even if the log is unchanged.
---@param tbl table
---@return boolean
function reclaimed.is_due(tbl)
  local now = tbl.log.now(tbl.store)
  for _, search in pairs(tbl.searches) do
    if is_due(search, now) then return true end
  end
  return false
end

-- Whether the key has expired, and its record is still the one at that offset.
local function is_overdue(tbl, key, offset)
  if not expiry.has_passed(tbl, tbl.origins.deadlines[key]) then return false end
  return origins.get(tbl.origins, tbl.values, key) == offset
end

local function step(tbl, p, search)
  local rows, fetches = origins.rows(tbl.origins, p), 0
  local first = search.row
  if first > rows.size then first = 1 end
  for row = first, math.min(rows.size, first + 3 * ROWS), 3 do
    local key, offset = rows[row], rows[row + 1]
    search.row = row + 3
    local may_be_purged = key and offset <= search.floor
    if may_be_purged and is_overdue(tbl, key, offset) then
      if lookahead.fetch(tbl, key, p, offset) == false then return true end
      fetches = fetches + 1
      if fetches == FETCHES then break end
    end
  end
  return false
end

--- Whether the partition must be rebuilt. Call it when the table has read to the end.
---@param update table
---@param p integer
---@param floor integer
---@return boolean
function reclaimed.has_any(update, p, floor)
  if floor < 0 then return false end
  local tbl = update.tbl
  tbl.searches = tbl.searches or {}
  local search, now = tbl.searches[p] or { row = 1 }, tbl.log.now(tbl.store)
  if floor == search.floor and not is_due(search, now) then return false end
  tbl.searches[p], search.floor, search.time = search, floor, now
  local config, version = tbl.log.changed_config(tbl.topic, search.config_version)
  if config then search.has_expiry, search.config_version = config["key.expiry"], version end
  if not search.has_expiry then return false end
  if tbl.saved and tbl.cursors then table_snapshot.recall_all(tbl) end
  lock.check(update)
  local has_any = step(tbl, p, search)
  lock.check(update)
  return has_any
end

return reclaimed
