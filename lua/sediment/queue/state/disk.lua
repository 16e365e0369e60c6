-- Keeps a queue's state small, and its tasks few while the disk is full.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"
local space = require "sediment.local.space"
local transient = require "sediment.base.transient"

local disk = {}

local CHECK_BYTES = 64 * 1024 -- that a worker writes between two checks
local MOST_SUPERSEDED = 8 * 1024 * 1024
local LEAST_SUPERSEDED = 16 * 1024
local STALL_MS = 1000 -- Nothing announces free space.
local SHORT = "the disk is full, so no new record is taken until the pending tasks are finished"

-- Tasks could not be finished if their copies left no room to move and compact them.
local function is_short(state, room, is_full)
  if not is_full then return false, 0 end
  local clean, closed, active = core.measure_topic(state.table.topic)
  if not clean then return false, 0 end
  return room < 2 * (clean + closed + active), closed + active
end

--- Call before a take, once `until_measure` is used up. It may yield.
---@param state sediment.queue.state
function disk.check(state)
  state.until_measure = CHECK_BYTES
  if state:is_closed() then return end
  local was_short, dirty = false, 0
  if state.is_stalled then was_short, dirty = is_short(state, core.disk_room(state.store)) end
  if was_short and dirty >= LEAST_SUPERSEDED then
    space.shrink(state.table)
  else
    space.limit(state.store, state.table, MOST_SUPERSEDED)
  end
  if state:is_closed() then return end
  local room, is_full = core.disk_room(state.store)
  state.is_short, state.is_stalled = is_short(state, room, is_full), false
  state.most_bytes = math.min(layout.TASK_BYTES, space.commit_bytes(room))
  state.until_measure = math.min(CHECK_BYTES, state.most_bytes)
end

local function has_ready_record(state, now)
  local due = layout.due_of(layout.DELAYED, (state.table:ceiling(layout.DELAYED)))
  if due and due <= now then return true end
  for _, reader in ipairs(state.readers) do
    local log_end = reader.topic:latest(reader.partition) or 0
    if (state:cursor_offset(reader.partition) or 0) < log_end then return true end
  end
  return false
end

--- Call when a claim has taken no new record for want of space. Returns the failure, unless there
--- is none to take.
---@param state sediment.queue.state
---@param claim sediment.queue.claim
---@return string? message
function disk.stall(state, claim)
  state.is_stalled, state.until_measure = true, 0
  claim.due = math.min(claim.due, claim.now + STALL_MS)
  if errors.catch(has_ready_record, state, claim.now) then return transient.note(SHORT) end
end

return disk
