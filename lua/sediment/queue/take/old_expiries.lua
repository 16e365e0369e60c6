-- Recognizes the tombstones that maintenance appends for expired records. They look like any other,
-- so the queue remembers the deadline of each key until its next record.
local Edit = require "sediment.queue.state.edit"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"

local must = errors.must

local expiry = { MOST_CHECKED = 5000 }

local MOST_WRITTEN = 1000
local DOUBTFUL = "the tombstone %s-%d@%d is not offered: it may be that of an expired record, "
  .. "which compaction has removed before it was taken"

local function encode(deadline, record, ended_ms)
  return ("%d %d %d %d"):format(deadline, record.timestamp, record.offset, ended_ms)
end

local function decode(text)
  local deadline, timestamp, offset, ended_ms = text:match "^(%d+) (%-?%d+) (%d+) (%d+)"
  return { deadline = tonumber(deadline) or 0, timestamp = tonumber(timestamp),
    offset = tonumber(offset) or 0, ended_ms = tonumber(ended_ms) or 0 }
end

local function set(edit, key, old, new)
  edit:set(key, new)
  if not (old and new) then edit:count("deadlines", new and 1 or -1) end
  if not old then edit.state.until_check = edit.state.until_check - 1 end
end

local function deadline_of(record)
  return record.key and record.value and record.headers and core.deadline(record.headers)
end

-- It has the deadline as its timestamp, unless the topic's configs prevent that.
local function is_expiry(edit, tombstone, value)
  local config, timestamp = edit.state.config, tombstone.timestamp
  local may_be_later = config["message.timestamp.type"] == "LogAppendTime"
    or config["message.timestamp.before.max.ms"] < edit.now - value.deadline
  return timestamp == value.deadline or may_be_later and value.ended_ms == 0
      and timestamp > value.deadline
    or config["remote.storage.enable"] and timestamp == value.timestamp
      and edit.now >= value.deadline
end

--- Call for each record that the cursor passes. Returns whether it is such a tombstone.
---@param edit sediment.queue.state.edit
---@param record table
---@param doubt integer see sediment.queue.cursor
---@return boolean
function expiry.is_tombstone(edit, record, doubt)
  if not record.key then return false end
  local deadline = deadline_of(record)
  local key = (deadline or edit:read_counts().deadlines > 0) and layout.deadline_key(record)
  local old = key and edit.tx:get(edit.table, key)
  local value = old and not record.value and decode(old)
  if value and is_expiry(edit, record, value) then
    set(edit, key, old, encode(value.deadline, value, edit.now))
    return true
  end
  if deadline or old then set(edit, key, old, deadline and encode(deadline, record, 0)) end
  if record.value or old then return false end
  -- Compaction has removed unread values, which were reported. This may be all that is left of one.
  if record.offset >= doubt or record.headers or not edit.state.has_expiry then return false end
  edit:count("expired", 1)
  edit:warn(DOUBTFUL, record.topic, record.partition, record.offset)
  return true
end

-- A record that retention has deleted gets no tombstone, but may have got one that is still unread.
-- Its deadline is needed until the cursor reaches what was the log end when it was found deleted.
local function review(edit, text, at)
  local value = decode(text)
  if value.ended_ms > 0 then
    return edit.now - value.ended_ms < layout.SECOND_TOMBSTONE_MS and text or nil
  end
  if not at or value.offset >= at.start then return text end
  local needed_until = tonumber(text:match "^%S+ %S+ %S+ %S+ (%d+)" or "")
  if at.cursor == at.log_end or at.cursor >= (needed_until or math.huge) then return nil end
  return needed_until and text or ("%s %d"):format(encode(value.deadline, value, 0), at.log_end)
end

-- Workers that live for one check would otherwise all check the same keys.
local function random_key(state)
  local p = tonumber(state.nonce:sub(1, 6), 16) % #state.readers
  return layout.deadline_key { partition = p, key = state.nonce }
end

-- Checks at most `most` keys after `state.last_checked`. Returns how many more it may check, and
-- how many were out of date.
local function check_some(edit, positions, most)
  local state, found = edit.state, 0
  for key in edit:keys(layout.DEADLINES, state.last_checked) do
    local old = edit.table:get(key)
    local new = old and review(edit, old, positions[tonumber(key:match "%d+")])
    if new ~= old and edit.tx:get(edit.table, key) == old then
      set(edit, key, old, new)
      found = found + 1
    end
    state.last_checked, most = key, most - 1
    if most == 0 then return 0, found end
  end
  state.last_checked = nil
  return most, found
end

--- Forgets some deadlines that get no further tombstone, as when retention has deleted the record.
---@param edit sediment.queue.state.edit
---@param positions table<integer, { start: integer, log_end: integer, cursor: integer }>
function expiry.forget_old(edit, positions)
  local state, most = edit.state, expiry.MOST_CHECKED
  local is_partial = edit:read_counts().deadlines > most
  state.last_checked = is_partial and (state.last_checked or random_key(state)) or nil
  local left, found = check_some(edit, positions, most)
  if is_partial and left > 0 then found = found + select(2, check_some(edit, positions, left)) end
  -- A burst adds deadlines faster than a check per second removes them.
  state.until_check = found > most / 10 and most / 5 or most
end

local function remember(edit, texts)
  for key, text in pairs(texts) do
    local old = edit.tx:get(edit.table, key)
    if not old or decode(old).offset < decode(text).offset then set(edit, key, old, text) end
  end
end

--- Remembers the deadlines before a cursor that was placed within the log.
--- Failures are raised as error objects.
---@param state sediment.queue.state
---@param p integer
---@param to integer
function expiry.remember_before(state, p, to)
  if not state.has_expiry or to <= must(state.topic:earliest(p)) then return end
  local latest, texts, count = {}, {}, 0
  for offset, key, value, timestamp, headers in state.topic:records { partition = p, to = to } do
    local record = { partition = p, offset = offset, key = key, value = value, headers = headers,
      timestamp = timestamp }
    local deadline = deadline_of(record)
    local text = deadline and encode(deadline, record, 0) or nil
    if key then latest[layout.deadline_key(record)] = text end
  end
  for key, text in pairs(latest) do
    texts[key], count = text, count + 1
    if count % MOST_WRITTEN == 0 or not next(latest, key) then
      must(Edit.run(state, remember, texts))
      texts = {}
    end
  end
end

return expiry
