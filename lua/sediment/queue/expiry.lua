-- Recognizes the tombstones that maintenance appends for expired records. They look like any other,
-- so the queue remembers the deadline of each key until its next record.
local core = require "sediment.core"
local layout = require "sediment.queue.layout"

local expiry = {}

local MOST_CHECKED = 1000

local function decode(text)
  local deadline, timestamp, offset = text:match "^(%d+) (%-?%d+) (%d+)"
  return tonumber(deadline) or 0, tonumber(timestamp), tonumber(offset) or 0
end

local function set(edit, key, old, new)
  edit:set(key, new)
  if not (old and new) then edit:count("deadlines", new and 1 or -1) end
end

--- Call for each record that the cursor passes. Returns whether it is such a tombstone.
---@param edit sediment.queue.edit
---@param record table
---@param doubt integer see sediment.queue.cursor
---@return boolean
function expiry.is_tombstone(edit, record, doubt)
  if not record.key then return false end
  local deadline = record.headers and record.value and core.deadline(record.headers)
  local key = (deadline or edit:read_counts().deadlines > 0) and layout.deadline_key(record)
  local old = key and edit.tx:get(edit.table, key)
  if deadline or old then
    set(edit, key, old, deadline and ("%d %d %d"):format(deadline, record.timestamp, record.offset))
  end
  if record.value then return false end
  if old then
    -- In a tiered topic it may have the timestamp of the value.
    local its_deadline, timestamp = decode(old)
    return record.timestamp >= its_deadline
      or record.timestamp == timestamp and edit.now >= its_deadline and edit.state.is_tiered == true
  end
  -- Compaction has removed unread values, which were reported. This may be all that is left of one.
  if record.offset >= doubt or record.headers or not edit.state.has_expiry then return false end
  edit:count("expired", 1)
  return true
end

--- Forgets some deadlines whose records retention has deleted, since those get no tombstone.
---@param edit sediment.queue.edit
---@param starts table<integer, integer> the log start of each partition that is read to its end
function expiry.forget_deleted(edit, starts)
  local state, checked = edit.state, 0
  local next_key = edit:keys(layout.DEADLINES, state.last_checked)
  repeat
    local key = next_key() --[[@as string]]
    local start = key and starts[tonumber(key:match "%d+")]
    local old = start and start > 0 and edit.table:get(key)
    if old and select(3, decode(old)) < start and edit.tx:get(edit.table, key) == old then
      set(edit, key, old, nil)
    end
    state.last_checked, checked = key, checked + 1
  until not key or checked == MOST_CHECKED
end

return expiry
