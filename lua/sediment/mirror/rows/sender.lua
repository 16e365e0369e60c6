-- The part of a session that is specific to a row mirror. records/sender.lua describes the methods.
local Rows = require "sediment.mirror.rows"
local check = require "sediment.base.check"
local reconcile = require "sediment.mirror.rows.reconcile"
local snapshot_check = require "sediment.mirror.rows.snapshot_check"
local stops = require "sediment.mirror.progress.stops"

---@class sediment.mirror.rows.sender
---@field session sediment.mirror.session
---@field rows sediment.mirror.rows
local Sender = {}
Sender.__index = Sender

---@param session sediment.mirror.session
---@return sediment.mirror.rows.sender
function Sender.new(session)
  session.rows = Rows.new(session)
  return setmetatable({ session = session, rows = session.rows }, Sender)
end

-- Notes a stop if the source has deleted events that were not mirrored.
local function skip_lost_events(session)
  local progress, source = session.progress, session.source
  local offsets, has_lost = {}, false
  for p = 0, source.count - 1 do
    local part, log_start = progress.partitions[p], source.log:earliest(p)
    offsets[p + 1] = ("%.0f"):format(part and part.offset or 0)
    if part and log_start > part.offset then
      session:skip_lost(p, log_start)
      has_lost = true
    end
  end
  if not has_lost then return end
  progress.lacks, progress.needs_snapshot = "events", nil
  stops.note(session, "events", table.concat(offsets, ","))
end

function Sender:begin()
  self.rows:check_target()
  skip_lost_events(self.session)
  snapshot_check.run(self.session)
end

function Sender:begin_pass()
  self.rows:check_target()
  snapshot_check.run(self.session)
end

--- It can stop within the records that were read, whose rest is then read again.
---@param p integer
---@param max_bytes integer
---@return boolean?
function Sender:add(p, max_bytes)
  local session = self.session
  local progress, chunk, records = session.progress, session.chunk, session.records
  local part, was_changed = progress.partitions[p], session.is_changed
  local before = check.copy_with(part, "offset", part.offset)
  local bytes, is_at_end = session:read(p, max_bytes)
  if #records == 0 then return is_at_end end

  session:note_first_record(p)
  local taken, needed = self.rows:add(p, records, before.offset)
  chunk.count, progress.records = chunk.count + taken, progress.records + taken
  if taken > 0 then chunk.bytes = chunk.bytes + bytes end
  if not needed then return is_at_end end

  before.gap, before.gap_end = part.gap, part.gap_end
  session.source:unread(part, before, records, taken + 1)
  if needed == "wait" then
    session.is_waiting, session.is_changed = true, was_changed or taken > 0
    return true
  end
  if needed == "truncate" then self.rows:truncate() end
  chunk.is_full, session.is_changed = needed == "commit", true
  return false
end

---@param is_committed boolean
function Sender:end_chunk(is_committed) self.rows.writer:end_chunk(is_committed) end

---@return boolean
function Sender:reconcile() return reconcile.run(self.session) end

function Sender:end_pass() self.rows:report() end

return Sender
