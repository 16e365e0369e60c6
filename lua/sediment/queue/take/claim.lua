-- Chooses and leases the records of one task: due retries first, then delayed records that are due,
-- then new ones. Failures are raised as error objects.
local backlog = require "sediment.queue.take.backlog"
local dead_letters = require "sediment.queue.dead_letters"
local layout = require "sediment.queue.state.layout"

local LEASE_EXPIRED = "the lease of attempt %d expired; its worker has crashed or was too slow"
local ENTRY_BYTES = 100 -- Each entry also costs its key.

---@class sediment.queue.take.claim
---@field options sediment.queue.options
---@field now integer
---@field max integer
---@field records table[]
---@field attempt integer
---@field kind string
---@field is_full boolean max_pending is reached
---@field is_suspect boolean it may have crashed its last worker, and nothing joins it
---@field has_suspect boolean such a task is next, and was left
---@field has_more boolean the transaction was full, so another may find records
---@field is_blocked boolean it takes no new records now, so appends do not matter
---@field due number when a task or a delayed record can next be taken
---@field message string|false why a partition cannot be read
---@field code string|false
---@field token string|false the key of the lease
---@field text? string|false its value
---@field buried? integer the count of that name
---@field deadline? integer

---@class sediment.queue.request
---@field max integer
---@field takes_suspect boolean
---@field prefers_new? boolean retries come last

local function size_at(claim, attempt, max)
  return attempt >= claim.options.attempts and 1 or max
end

-- The records that do not fit stay due, in tasks that will.
local function adopt(edit, claim, key, records, due, attempts, kind)
  local live = {}
  edit:delete(key)
  for _, record in ipairs(records) do
    if not edit:drops_expired(record) then live[#live + 1] = record end
  end
  local size = claim.max
  table.move(live, 1, math.min(size, #live), #claim.records + 1, claim.records)
  for first = size + 1, #live, size do
    local rest = table.move(live, first, math.min(#live, first + size - 1), 1, {})
    edit:put_task(due, math.min(attempts, claim.options.attempts - 1), kind, rest[1].offset,
      layout.encode_task(rest, edit.now))
  end
end

-- A delay that was restarted has its first time again once the clock is back where it was.
local function restored_key(key, now)
  local granted_ms, due = layout.first_times(key)
  if not (granted_ms and due) then return nil end
  return granted_ms <= now and now < due and layout.with_due(key, due)
end

-- Returns false if the claim takes no more entries.
local function take_entry(edit, claim, request, key, due, text)
  local restored = restored_key(key, edit.now)
  if restored then
    claim.has_more = not edit:admits(#text)
    if not claim.has_more then edit:move(key, restored, text) end
    return not claim.has_more
  end
  local options, attempts, kind = claim.options, layout.attempts_of(key)
  local records = layout.decode_task(text, edit.state.topic_name)
  local has_crashed = kind == layout.LEASED or kind == layout.LEASED_AGAIN
  local is_dead = has_crashed and attempts >= options.attempts and not records[2]
  -- After two crashes in a row, or one before the last attempt, it is a task of its own.
  local is_suspect = has_crashed and not is_dead
    and (kind == layout.LEASED_AGAIN or attempts + 1 >= options.attempts)
  -- The first worker finds a task that it has handed over by its value, so that stays as it is.
  local may_grow = kind ~= layout.HANDED_OVER
  local joins = may_grow and attempts + 1 == claim.attempt
    and #claim.records + #records <= claim.max
  if claim.records[1] and not is_dead and (is_suspect or not joins) then return false end
  if is_suspect and not request.takes_suspect then
    claim.has_suspect, claim.is_blocked = true, true
    return false
  end
  claim.has_more = not edit:admits(#text + ENTRY_BYTES * #records)
  if claim.has_more then return false end
  if is_dead then
    local record, reason = records[1], LEASE_EXPIRED:format(attempts)
    edit:delete(key)
    dead_letters.add(edit, options.dead_letter, records, reason)
    dead_letters.warn(edit, record, reason)
    return true
  end
  claim.attempt, claim.max = attempts + 1, size_at(claim, attempts + 1, request.max)
  adopt(edit, claim, key, records, due, attempts, kind)
  if has_crashed and claim.records[1] then claim.kind = layout.LEASED_AGAIN end
  claim.is_suspect = is_suspect and claim.records[1] ~= nil
  return not claim.records[1] or may_grow and not claim.is_suspect and #claim.records < claim.max
end

local function take_due(edit, claim, request, prefix)
  local due = layout.due_of(prefix, (edit.table:ceiling(prefix))) or math.huge
  if due <= edit.now then
    local next_key = edit:keys(prefix)
    repeat
      local key = next_key()
      due = layout.due_of(prefix, key) or math.huge
      local text = due <= edit.now and edit.tx:get(edit.table, key)
      if text and not take_entry(edit, claim, request, key, due, text) then return end
    until due > edit.now
  end
  claim.due = math.min(claim.due, due)
end

-- While a destination is down, this keeps the backlog from using up its attempts.
local function is_full(edit, claim, counts)
  local readers = edit.state.readers
  local most = edit.state.is_short and 1 or claim.options.max_pending
  local room = most - (edit.table:count() - counts.others - counts.delayed)
  -- Near the limit, the takes from different partitions must conflict too.
  if room > 0 and room < #readers and readers[2] then
    for _, reader in ipairs(readers) do edit.tx:get(edit.table, reader.key) end
  end
  return room <= 0
end

local function take_new(edit, claim, request, counts)
  local state = edit.state
  claim.is_full = is_full(edit, claim, counts)
  claim.is_blocked = claim.is_full
  if claim.is_blocked then return end
  claim.attempt, claim.max = 1, size_at(claim, 1, request.max)
  if counts.delayed > 0 then take_due(edit, claim, request, layout.DELAYED) end
  local readers = state.readers
  state.turn = state.turn + 1
  if readers[1] and not readers[2] and not claim.has_more and #claim.records < claim.max then
    backlog.take(edit, claim, readers[1])
    return
  end
  for i = 1, #readers do
    if claim.has_more or #claim.records >= claim.max then return end
    backlog.take(edit, claim, readers[(state.turn + i) % #readers + 1])
  end
end

---@param edit sediment.queue.state.edit
---@param options sediment.queue.options
---@param request sediment.queue.request
---@return sediment.queue.take.claim
return function(edit, options, request)
  local records, counts = {}, edit:read_counts()
  local claim = edit.state.spare_claim or {}
  edit.state.spare_claim, claim.token, claim.message, claim.code = false, false, false, false
  claim.options, claim.max, claim.records, claim.attempt = options, request.max, records, 1
  claim.now, claim.kind, claim.is_full, claim.has_suspect = edit.now, layout.LEASED, false, false
  claim.is_suspect, claim.has_more, claim.is_blocked, claim.due = false, false, false, math.huge
  if request.prefers_new then take_new(edit, claim, request, counts) end
  if not (records[1] or claim.has_more) then take_due(edit, claim, request, layout.TASKS) end
  if not (request.prefers_new or records[1] or claim.has_more or claim.is_blocked) then
    take_new(edit, claim, request, counts)
  end
  if records[1] then
    -- `sediment plan` sizes the state by the largest options that workers have used.
    local most = options.max_pending
    if most > counts.max_pending then edit:set_count("max_pending", most) end
    if request.max > counts.max then edit:set_count("max", request.max) end
    claim.deadline = edit.now + options.lease_ms
    claim.text, claim.buried = layout.encode_task(records, edit.now), counts.buried
    claim.token =
      edit:put_task(claim.deadline, claim.attempt, claim.kind, records[1].offset, claim.text)
  elseif edit.bytes > 0 and not claim.message then
    claim.has_more = true -- What it has moved changes what is due, and how much is pending.
  end
  return claim
end
