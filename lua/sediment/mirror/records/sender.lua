-- The part of a session that is specific to a mirror of records. row_sender.lua has the same
-- methods.
local Sieve = require "sediment.mirror.sharing.filter"
local Watch = require "sediment.mirror.records.config_check"
local convergence = require "sediment.mirror.records.reconcile"
local origins = require "sediment.mirror.sharing.origins"
local target_expiries = require "sediment.copy.target_expiries"

---@class sediment.mirror.records.sender
---@field session sediment.mirror.session
---@field grown? integer the partitions that the target is known to have
local Sender = { compare = convergence.run }
Sender.__index = Sender

---@param session sediment.mirror.session
---@return sediment.mirror.records.sender
function Sender.new(session)
  session.sieve, session.watch = Sieve.new(session), Watch.new(session)
  return setmetatable({ session = session, expects_unmarked = {} }, Sender)
end

--- Call once the progress is known.
function Sender:begin() origins.is_mutual(self.session) end

--- Call at the start of each pass.
function Sender:check()
  local session, count = self.session, self.session.source.count
  if self.grown ~= count then session.target:grow(count) end
  self.grown = count
  session.watch:check()
  session.target:review_retention()
end

local function expect_unmarked(self, p, records)
  if self.expects_unmarked[p] then return end
  local source, target = self.session.source, self.session.target
  local has_key_expiry = source.config["key.expiry"] or target.config["key.expiry"]
  self.expects_unmarked[p] =
    target_expiries.expect_unmarked(source.log, target.log, p, records, has_key_expiry)
end

--- Adds a partition's next piece to the chunk. Returns whether the pass leaves the partition.
---@param p integer
---@param bytes_left integer
---@return boolean?
function Sender:add(p, bytes_left)
  local session, piece = self.session, self.session.piece
  local bytes, is_over = session:read_piece(p, bytes_left)
  if not bytes then return false end
  session.sieve:apply(p, piece, bytes)
  if #piece == 0 then return is_over end
  expect_unmarked(self, p, piece)
  session:note_head(p)
  session.target:mind_retention(piece)
  session.chunk:extend(session.target, p, piece, bytes)
  session.progress.records = session.progress.records + #piece
  session.pace(bytes)
  return is_over
end

--- Call when the chunk is cleared, with whether it was discarded.
function Sender.settle(_, _) end

--- Call after each step's commit.
function Sender.review(_) end

--- Call after each pass and its comparison.
function Sender.report(_) end

function Sender:close() self.session.sieve:close() end

return Sender
