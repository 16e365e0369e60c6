-- Keeps the durable copy of an offline table (csrc/table/fallback.h) reasonably recent.
local steps = require "sediment.table.shared.update_steps"

local durable = {}

local CHECK_MS, CHANGED_MS, UNCHANGED_MS = 5000, 60 * 1000, 3600 * 1000
local BYTES_PER_MS = 256 -- limits the disk traffic of a large table
local BACKGROUND_BYTES = 1024 * 1024

local function interval_ms(bytes) return math.max(CHANGED_MS, bytes / BYTES_PER_MS) end

local function is_due(map, bytes)
  local read_ms, build, sum, is_ordered = map:progress()
  local saved_ms, saved_build, saved_sum, was_ordered = map:progress(true)
  if not read_ms then return false end
  if build ~= saved_build or is_ordered ~= was_ordered then return true end
  local wait_ms = math.max(interval_ms(bytes), sum == saved_sum and UNCHANGED_MS or 0)
  return math.abs(read_ms - saved_ms) >= wait_ms
end

local function write(tbl)
  local map, count = tbl.map, 0
  while not (tbl.closed or tbl.life.closed or tbl.scheduler:stopping()) do
    local status, message, code = map:save(steps.may_block(tbl))
    if status == steps.DONE or code == "locked" then return true end
    if not status then return nil, message, code end
    count = count + 1
    if not steps.pause(tbl, status, count) then break end
  end
  return false
end

-- An interrupted copy continues at the next check.
local function save(tbl)
  local own = tbl.offline
  local done, message, code = write(tbl)
  own.note, own.note_code = message and "cannot save a durable copy: " .. message, code
  if done == false then own.check_ms = CHECK_MS end
end

--- Call after each successful update of a table that can write its file.
---@param tbl table
---@return boolean has_checked
function durable.maintain(tbl)
  local own, now = tbl.offline, tbl.log.now(tbl.store)
  local _, bytes, build = tbl.map:count()
  if not build or build == own.build and math.abs(now - own.checked_ms) < own.check_ms then
    return false
  end
  own.build, own.checked_ms, own.check_ms = build, now, CHECK_MS
  if not is_due(tbl.map, bytes) then return true end
  own.check_ms = interval_ms(bytes) -- so that a failure is not repeated sooner
  if bytes < BACKGROUND_BYTES or not tbl.scheduler:spawn(save, tbl) then save(tbl) end
  return true
end

return durable
