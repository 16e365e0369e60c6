-- The part of a session that is specific to a row mirror. record_sender.lua describes the methods.
local Rows = require "sediment.mirror.rows"
local check = require "sediment.base.check"
local comparison = require "sediment.mirror.rows.reconcile"

---@class sediment.mirror.rows.sender
---@field session sediment.mirror.session
---@field rows sediment.mirror.rows
---@field save fun(session: sediment.mirror.session): any commits the chunk and the progress
local Sender = { compare = comparison.run }
Sender.__index = Sender

---@param session sediment.mirror.session
---@param save fun(session: sediment.mirror.session): any
---@return sediment.mirror.rows.sender
function Sender.new(session, save)
  session.rows = Rows.new(session)
  return setmetatable({ session = session, rows = session.rows, save = save }, Sender)
end

function Sender:check() self.rows:check() end
Sender.begin = Sender.check

--- It can stop within the piece, whose rest is then read again.
---@param p integer
---@param bytes_left integer
---@return boolean?
function Sender:add(p, bytes_left)
  local session = self.session
  local state, chunk, piece = session.progress, session.chunk, session.piece
  local place, was_changed = state.partitions[p], session.is_changed
  local before = check.copy_with(place, "offset", place.offset)
  local bytes, is_over = session:read_piece(p, bytes_left)
  if not bytes then state.lacks = "events" end
  if not bytes or #piece == 0 then return is_over end
  session:note_head(p)
  local taken, obstacle = self.rows:add(p, piece, before.offset)
  chunk.count, chunk.bytes = chunk.count + taken, chunk.bytes + (taken > 0 and bytes or 0)
  state.records = state.records + taken
  if not obstacle then return is_over end
  before.gap, before.gap_end = place.gap, place.gap_end
  session.source:unread(place, before, piece, taken + 1)
  if obstacle == "truncate" then self.rows:truncate(self.save) end
  local waits = obstacle == "wait"
  chunk.is_full, session.is_held = obstacle == "commit", session.is_held or waits
  session.is_changed = was_changed or #piece > 0 or not waits
  return waits
end

---@param is_discarded boolean
function Sender:settle(is_discarded) self.rows.writer:settle(is_discarded) end

function Sender:review()
  if self.session.is_held then self.session.is_caught_up = false end
end

function Sender:report() self.rows:report(self.save) end

function Sender:close() self.rows:close() end

return Sender
