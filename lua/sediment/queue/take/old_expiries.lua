-- Applies topic/unmarked_expiries.lua to a queue's backlog. Release 0.4.0 has also saved deadlines
-- in the queue's state, for values that may have left the log since.
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"
local unmarked = require "sediment.topic.unmarked_expiries"

local old_expiries = {}

local MOST_READ = 5000 -- offsets, between two takes
local MOST_DELETED = 1000 -- keys, in one transaction
local DOUBTFUL = "the tombstone %s-%d@%d is not offered: it may be that of an expired record, "
  .. "which compaction has removed before it was taken"

local function is_possible(state, tombstone)
  return unmarked.are_possible(state.topic, tombstone.partition, tombstone.offset)
end

--- Whether `read_more` must come before `includes` can decide about an unmarked tombstone.
---@param state sediment.queue.state
---@param tombstone table
---@return boolean
function old_expiries.must_read_more(state, tombstone)
  if not is_possible(state, tombstone) then return false end
  state.unmarked_index = state.unmarked_index or unmarked.index(state.topic)
  return not state.unmarked_index:covers(tombstone.partition, tombstone.offset)
end

--- Call it outside a transaction, since it can take long and yield.
---@param state sediment.queue.state
function old_expiries.read_more(state)
  local index = state.unmarked_index
  if not index then return end
  local _, message, code = errors.catch(index.update, index, MOST_READ)
  if code == "offset_out_of_range" then return end -- Retention has just passed it.
  if code then errors.fail(code, message) end
end

--- Whether an unmarked tombstone is that of an expiry.
---@param edit sediment.queue.edit
---@param tombstone table
---@return boolean
function old_expiries.includes(edit, tombstone)
  local state = edit.state
  local index = state.unmarked_index
  if not index or not is_possible(state, tombstone) then return false end
  if index:is_expiry(tombstone) then return true end

  local saved = layout.decode_deadline(edit.table:get(layout.deadline_key(tombstone)))
  if saved then return unmarked.is_dated_for(state.config, tombstone.timestamp, saved) end
  if not index:is_doubtful(tombstone.partition, tombstone) then return false end
  edit:count("expired", 1)
  edit:warn(DOUBTFUL, tombstone.topic, tombstone.partition, tombstone.offset)
  return true
end

--- Frees the index and the saved deadlines once the cursors have passed all such tombstones.
---@param edit sediment.queue.edit
---@param cursors { partition: integer, offset: integer }[]
function old_expiries.forget(edit, cursors)
  local state = edit.state
  if not state.unmarked_index and edit:read_counts().deadlines == 0 then return end
  for _, cursor in ipairs(cursors) do
    if errors.catch(is_possible, state, cursor) ~= false then return end
  end
  state.unmarked_index = nil

  local count = 0
  for key in edit:keys(layout.DEADLINES) do
    if edit.tx:get(edit.table, key) then
      edit:set(key, nil)
      edit:count("deadlines", -1)
    end
    count = count + 1
    if count == MOST_DELETED then return end
  end
end

return old_expiries
