-- Applies topic/unmarked_expiries.lua to a queue's backlog. A value may leave the log before its
-- tombstone comes, so the queue saves its deadline, but only where that tombstone can be unmarked.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"
local unmarked = require "sediment.topic.unmarked_expiries"

local old_expiries = {}

local KEPT_MS = 7 * 24 * 3600 * 1000 -- after a deadline; an older machine may send it that late
local MOST_READ = 5000 -- records, between two takes
local MOST_KEYS = 1000 -- that a commit deletes or converts
local DOUBTFUL = "the tombstone %s-%d@%d is not offered: it may be that of an expired record, "
  .. "which compaction has removed before it was taken"

local function is_possible(state, at)
  return unmarked.are_possible(state.topic, at.partition, at.offset)
end

-- ---- saved deadlines ----

local function save(edit, key)
  if edit.tx:get(edit.table, key) then return end
  edit:set(key, "")
  edit:count("deadlines", 1)
end

local function delete(edit, key)
  if not edit.tx:get(edit.table, key) then return end
  edit:set(key, nil)
  edit:count("deadlines", -1)
end

local function delete_before(edit, time_ms, most)
  for key in edit:keys(layout.DEADLINES) do
    if most == 0 or layout.due_of(layout.DEADLINES, key) >= time_ms - KEPT_MS then return end
    delete(edit, key)
    most = most - 1
  end
end

--- Call it for each value with headers that the cursor passes.
---@param edit sediment.queue.edit
---@param record table
function old_expiries.note_value(edit, record)
  local deadline = record.key and core.deadline(record.headers)
  if not deadline or not is_possible(edit.state, record) then return end
  -- The record's own time keeps a backlog from losing deadlines whose tombstones are still unread.
  delete_before(edit, math.min(edit.now, record.timestamp), 2)
  save(edit, layout.deadline_key(deadline, layout.key_digest(record.key)))
end

local function has_saved_deadline(edit, tombstone)
  local timestamp, digest = tombstone.timestamp, layout.key_digest(tombstone.key)
  local tx, tbl = edit.tx, edit.table -- The same take may have saved it.
  if timestamp >= 0 and tx:get(tbl, layout.deadline_key(timestamp, digest)) then return true end
  local old = layout.decode_old_deadline(tx:get(tbl, layout.old_deadline_key(tombstone)))
  return old ~= nil and unmarked.is_dated_for(edit.state.config, timestamp, old)
end

local function convert_old_deadlines(edit)
  local count = 0
  for key in edit:keys(layout.OLD_DEADLINES) do
    local old = layout.decode_old_deadline(edit.tx:get(edit.table, key))
    if old then save(edit, layout.deadline_key(old.deadline, key:match "%x+$")) end
    delete(edit, key)
    count = count + 1
    if count == MOST_KEYS then return end
  end
end

--- Frees what is no longer needed once the cursors have passed all that an earlier release stored.
---@param edit sediment.queue.edit
---@param cursors { partition: integer, offset: integer }[]
function old_expiries.forget(edit, cursors)
  local state, may_receive = edit.state, false
  if not state.unmarked_index and edit:read_counts().deadlines == 0 then return end
  for _, at in ipairs(cursors) do
    local is_old = errors.catch(unmarked.is_before_upgrade, state.topic, at.partition, at.offset)
    if is_old ~= false then return end
    if is_possible(state, at) then may_receive = true end
  end
  if not may_receive then
    state.unmarked_index = nil
    delete_before(edit, edit.now, MOST_KEYS)
  end
  convert_old_deadlines(edit)
end

-- ---- the log ----

-- The value may be in another partition, or before the place where the cursor began. Searching a
-- tier would download it.
local function needs_index(state, tombstone)
  if state.config["remote.storage.enable"] then return false end
  if state.has_expiry then return is_possible(state, tombstone) end
  return unmarked.may_receive(state.topic, tombstone.partition)
end

--- Whether `read_more` must come before `includes` can decide about an unmarked tombstone.
---@param state sediment.queue.state
---@param tombstone table
---@return boolean
function old_expiries.must_read_more(state, tombstone)
  if not needs_index(state, tombstone) then return false end
  state.unmarked_index = state.unmarked_index or unmarked.index(state.topic)
  return not state.unmarked_index:covers(tombstone.partition, tombstone.offset)
end

--- Call it outside a transaction, since it can take long and yield.
---@param state sediment.queue.state
function old_expiries.read_more(state)
  local index = state.unmarked_index
  -- Retention may pass the index's position.
  if index then errors.unless("offset_out_of_range", index.update, index, MOST_READ) end
end

-- ---- the decision ----

--- The cursor's `doubt` after compaction has removed unread records up to the cleaned end.
---@param state sediment.queue.state
---@param p integer
---@param cleaned integer
---@return integer?
function old_expiries.doubt_until(state, p, cleaned)
  if not state.has_expiry then return nil end
  return math.min(cleaned, unmarked.upgrade_offset(state.topic, p))
end

--- Whether an unmarked tombstone is that of an expiry.
---@param edit sediment.queue.edit
---@param tombstone table
---@param doubt? integer as in sediment.queue.cursor
---@return boolean
function old_expiries.includes(edit, tombstone, doubt)
  local state = edit.state
  if not is_possible(state, tombstone) then return false end
  if has_saved_deadline(edit, tombstone) then return true end
  local index = needs_index(state, tombstone) and state.unmarked_index
  if index and index:is_expiry(tombstone) then return true end

  if tombstone.headers or tombstone.offset >= (doubt or 0) then return false end
  local has_other_deadline = edit.tx:get(edit.table, layout.old_deadline_key(tombstone))
  if has_other_deadline then return false end
  edit:count("expired", 1)
  edit:warn(DOUBTFUL, tombstone.topic, tombstone.partition, tombstone.offset)
  return true
end

return old_expiries
