-- Takes new records from a partition and moves its cursor. Whatever has removed a record before the
-- cursor reached it is reported here. Failures are raised as error objects.
local core = require "sediment.core"
local dead_letters = require "sediment.queue.dead_letters"
local errors = require "sediment.base.errors"
local expiry = require "sediment.queue.take.old_expiries"
local layout = require "sediment.queue.state.layout"
local record_size = require "sediment.topic.record_size"
local renewal = require "sediment.metadata.renewal"

local must = errors.must

local backlog = {}

local RECREATED = "topic '%s' was deleted and created again. Any records of the old one that were "
  .. "not taken are lost; the queue continues at the start of the new one"
local TRUNCATED = "%s-%d ends at offset %d, before the queue's cursor at %d; it was truncated or "
  .. "restored without the queue's state"
local REPLACED = "%s-%d has other records before offset %d than the queue has taken; it was "
  .. "restored without the queue's state. `sediment groups --seek` offers them"
local RENEWAL = "%s-%d@%d was appended by expire, so it repeats a value that may have been a task "
  .. "already; such records have the header sediment.renewal"
local LOST = "%s-%d: up to %d records that were not taken are lost, from offset %d on: %s"

local function lose(edit, reader, from, count, cause)
  edit:count("lost", count)
  edit:warn(LOST, reader.name, reader.partition, count, from, cause)
end

-- Returns the cursor's value and what it says.
local function read_cursor(edit, reader)
  local id, text = edit.state.id, edit.tx:get(edit.table, reader.key)
  if text and text == reader.text then return text, reader.cursor end
  local cursor = layout.decode_cursor(text, id)
  if cursor then return text, cursor end
  if not text then edit:count("others", 1) end
  if text and reader.partition == 0 then
    edit:count("resets", 1)
    edit:warn(RECREATED, reader.name)
  end
  return nil, { id = id, offset = 0, cleaned = 0, doubt = 0, timestamp = -1 }
end

-- The record that it repeats may never have been offered, so skipping it could lose a task.
local function warn_of_renewal(edit, record)
  if edit.state.has_renewals or not renewal.of(record) then return end
  edit.state.has_renewals = true
  edit:warn(RENEWAL, record.topic, record.partition, record.offset)
end

local function offer(edit, claim, record, size, doubt)
  if expiry.is_tombstone(edit, record, doubt) or edit:drops_expired(record) then return end
  if record.headers then warn_of_renewal(edit, record) end
  local due = layout.delay_of(record)
  if size > dead_letters.RECORD_MAX then
    dead_letters.add_oversize(edit, claim.options.dead_letter, record, size)
  elseif due and due > edit.now then
    edit:put_delayed(due, record)
  else
    claim.records[#claim.records + 1] = record
  end
end

-- Returns the offset at which reading continues. Other partitions may still have records.
local function after_failure(edit, claim, reader, offset, message, code)
  if code == "corrupt" and claim.options.skips_corrupt then
    local to = math.max(offset, must(reader:end_of_corruption()))
    if to > offset then lose(edit, reader, offset, to - offset, message) end
    claim.has_more = true
    return to
  end
  if code == "offset_out_of_range" then claim.has_more = true end -- Retention has just passed it.
  if code ~= "offset_out_of_range" then claim.message, claim.code = message, code end
  return offset
end

-- A log that was restored and has grown again is not too short, so its last record is compared.
local function is_replaced(reader, cursor, start)
  if cursor.timestamp < 0 or cursor.offset <= start then return false end
  local last = reader:record_at(cursor.offset - 1)
  return last and last.timestamp ~= cursor.timestamp
end

-- Returns the new offset, doubt and timestamp of the cursor.
local function read(edit, claim, reader, cursor, offset, cleaned)
  local doubt, index, gaps, first_gap = cursor.doubt, 0, 0, nil
  local records, max, last = claim.records, claim.max, nil
  while #records < max do
    local record, message, code = reader:peek(index)
    local reached = record and record.offset or math.max(offset, reader.position)
    local size = record and record_size(record.key, record.value, record.headers)
    if record and not edit:admits(size) then claim.has_more = true break end
    -- A gap after the cleaned end never had committed records.
    cleaned = reached > offset and select(4, core.bounds(reader.topic, reader.partition)) or cleaned
    if reached > offset and offset < cleaned then
      gaps, first_gap = gaps + math.min(reached, cleaned) - offset, first_gap or offset
      doubt = cleaned
    end
    if not record then
      offset = message and after_failure(edit, claim, reader, reached, message, code) or reached
      break
    end
    offer(edit, claim, record, size, doubt)
    offset, index, last = reached + 1, index + 1, record
  end
  if gaps > 0 and cleaned > cursor.cleaned then
    lose(edit, reader, first_gap, gaps, "compaction has removed them")
  end
  return offset, doubt, last and last.offset + 1 == offset and last.timestamp or -1
end

---@param edit sediment.queue.state.edit
---@param claim sediment.queue.take.claim
---@param reader sediment.queue.state.reader
function backlog.take(edit, claim, reader)
  local may_be_read = reader.from >= reader.position
  if may_be_read and reader.from == reader.topic:latest(reader.partition) then return end
  local text, cursor = read_cursor(edit, reader)
  -- The bounds come after the cursor, so that it is beyond them only if the log was truncated.
  local start, log_end, code, cleaned = core.bounds(reader.topic, reader.partition)
  if not start then
    claim.message, claim.code = log_end, code
    return
  end
  local offset = math.max(start, math.min(cursor.offset, log_end))
  if offset > cursor.offset then
    lose(edit, reader, cursor.offset, start - cursor.offset,
      "retention, delete_records or a power failure has removed them")
  elseif offset < cursor.offset then
    edit:count("resets", 1)
    edit:warn(TRUNCATED, reader.name, reader.partition, log_end, cursor.offset)
  elseif reader.from < 0 and is_replaced(reader, cursor, start) then
    edit:count("resets", 1)
    edit:warn(REPLACED, reader.name, reader.partition, offset)
    text = nil
  end
  reader:seek(offset, cleaned)
  local after, doubt, timestamp = read(edit, claim, reader, cursor, offset, cleaned)
  if text and after == cursor.offset then return end
  -- Until this has committed, the partition must not look read to its end.
  if offset ~= cursor.offset or not text then reader.from = -1 end
  reader.cursor, cursor.offset, cursor.doubt, cursor.timestamp = cursor, after, doubt, timestamp
  reader.text = layout.encode_cursor(cursor.id, after, cursor.cleaned, doubt, timestamp)
  edit.tx:put(edit.table, reader.key, reader.text)
  edit.state.has_moved = true
end

return backlog
