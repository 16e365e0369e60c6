-- Recognizes an expiry that has no tombstone, because the key was written again first. Watchers
-- and on_change get a deletion for it, before the new value.
local deadlines = require "sediment.table.rules.deadlines"

local expiry = {}

---@param tbl table
---@param deadline integer|false|nil
---@return boolean
function expiry.has_passed(tbl, deadline)
  if not deadline then return false end
  return (deadlines.has_passed(tbl, deadline))
end

--- Whether a value had expired when a record replaced it. The record's timestamp decides, so that
--- a late reader does not take a renewal for an expiry. A record that keeps the deadline continues
--- the same value, whose expiry is still to be reported.
---@param tbl table
---@param deadline integer|false|nil of the value
---@param timestamp integer? of the record
---@param new_deadline integer? of the record
---@return boolean
function expiry.precedes(tbl, deadline, timestamp, new_deadline)
  if not (deadline and timestamp) then return false end
  if deadline == new_deadline then return false end
  return deadline <= timestamp and expiry.has_passed(tbl, deadline)
end

--- Whether a write's own timestamp would hide an expiry from `precedes`. The writer then appends
--- the tombstone first.
---@param tbl table
---@param deadline? integer
---@param timestamp any
---@return boolean
function expiry.is_hidden(tbl, deadline, timestamp)
  if not expiry.has_passed(tbl, deadline) then return false end
  return (tonumber(timestamp) or math.huge) < deadline
end

--- The deadline of the key's stored value, if that is the case.
---@param tbl table
---@param key string
---@param timestamp any
---@return integer?
function expiry.hidden_by(tbl, key, timestamp)
  local _, deadline = tbl.holds(tbl, key)
  if expiry.is_hidden(tbl, deadline, timestamp) then return deadline end
  return nil
end

return expiry
