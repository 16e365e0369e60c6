-- A queue's dead letters: writing them, and offering them again.
-- Failures are raised as error objects.
local Edit = require "sediment.queue.edit"
local Reader = require "sediment.queue.reader"
local bytes = require "sediment.base.bytes"
local check = require "sediment.base.check"
local compose = require "sediment.base.dead_letter"
local core = require "sediment.core"
local last_header = require "sediment.base.last_header"
local layout = require "sediment.queue.layout"
local raise_limits = require "sediment.base.size_limits"
local record_size = require "sediment.base.record_size"
local tasks = require "sediment.scheduler.tasks"
local unicode = require "sediment.base.unicode"

local dead_letters = {}

local must = check.or_throw

--- A task must fit into a transaction, with the headers of its dead letter.
dead_letters.RECORD_MAX = 16 * 1024 * 1024 - 64 * 1024

local ORIGIN, GROUP = "__connect.errors.", "__sediment.errors.group"
local REASON_MAX, REASONS_MAX = 4096, 4 * 1024 * 1024
local CONFIG = {
  partitions = 1, cleanup_policy = "delete", retention_ms = -1, retention_bytes = -1,
  policy_script = "",
}
local COMPACTED = "the dead-letter topic '%s' is compacted, so it would lose records"
local OVERSIZE = "the record has %d bytes, and a queue offers at most %d"

--- Creates the topic if it is missing.
---@param store any
---@param name string
---@return sediment.topic
function dead_letters.open(store, name)
  local topic, message, code = store:topic(name)
  if code == "unknown_topic" then topic, message, code = tasks.define_topic(store, name, CONFIG) end
  if must(must(topic, message, code):config())["cleanup.policy"]:find "compact" then
    must(nil, COMPACTED:format(name), "policy")
  end
  return topic
end

-- Other groups may use a topic that does not have the default name.
local function is_shared(state, name)
  return name ~= layout.topic_name(state.topic_name, state.group, "dead")
end

local function letters_for(edit, name, records, reason)
  local state, letters, largest = edit.state, {}, 0
  reason = unicode.abbreviate(reason, math.min(REASON_MAX, math.floor(REASONS_MAX / #records)))
  for i, record in ipairs(records) do
    local letter = compose(record, reason, false, is_shared(state, name) and { GROUP, state.group })
    letters[i], largest =
      letter, math.max(largest, record_size(letter.key, letter.value, letter.headers))
  end
  local topic = dead_letters.open(state.store, name)
  must(raise_limits(topic, largest, function(config, old, new)
    state:warn(("raised %s of topic '%s' from %d to %d to fit a dead letter"):format(
      config, name, old, new))
  end))
  edit:count("dead", #records)
  edit:count("buried", #records)
  return letters, topic
end

---@param edit sediment.queue.edit
---@param name string of the topic
---@param records table[]
---@param reason string
function dead_letters.add(edit, name, records, reason)
  local letters, topic = letters_for(edit, name, records, reason)
  for _, letter in ipairs(letters) do
    edit.tx:append(topic, letter.key, letter.value, { headers = letter.headers })
  end
end

-- Returns the record that a letter was made from, if it is one of this queue.
local function original(state, name, letter, now)
  local headers = letter.headers
  local group = last_header(headers, GROUP) or not is_shared(state, name) and state.group
  local p = (last_header(headers, ORIGIN .. "partition") or ""):match "^%d%d?%d?%d?%d?%d?$"
  local offset = (last_header(headers, ORIGIN .. "offset") or ""):match "^%d+$"
  local is_ours = group == state.group
    and last_header(headers, ORIGIN .. "topic") == state.topic_name
  if not (is_ours and p and offset and check.whole(tonumber(offset))) then return nil end
  local own = #headers
  while headers[own][1] ~= ORIGIN .. "topic" do own = own - 1 end
  return {
    topic = state.topic_name, partition = tonumber(p), offset = tonumber(offset), key = letter.key,
    value = letter.value, timestamp = now,
    headers = own > 1 and table.move(headers, 1, own - 1, 1, {}) or nil,
  }
end

--- The same for a record that is too large for a transaction. The letter is durable before the
--- cursor passes the record, so a crash between the two can repeat it.
---@param edit sediment.queue.edit
---@param name string
---@param record table
---@param size integer
function dead_letters.add_oversize(edit, name, record, size)
  local reason = OVERSIZE:format(size, dead_letters.RECORD_MAX)
  local letters, topic = letters_for(edit, name, { record }, reason)
  local reader = Reader.new(topic, name, 0)
  reader:seek(math.max(must(topic:earliest(0)), must(topic:latest(0)) - 1), 0)
  local last = reader:peek(0)
  reader:close()
  last = last and original(edit.state, name, last, 0)
  if not (last and last.offset == record.offset and last.value == record.value) then
    must(topic:append(record.key, record.value, { headers = letters[1].headers, partition = 0 }))
  end
  must(topic:flush(0))
  edit:warn("%s-%d@%d is a dead letter: %s", record.topic, record.partition, record.offset, reason)
end

--- Returns the offsets between which a partition has letters that were not offered again.
---@param topic sediment.topic
---@param p integer
---@param text? string the partition's cursor
---@return integer from, integer to
function dead_letters.unread(topic, p, text)
  local cursor = layout.decode_cursor(text, bytes.hex(core.topic_id(topic)))
  local start, log_end = must(topic:earliest(p)), must(topic:latest(p))
  return math.min(math.max(cursor and cursor.offset or 0, start), log_end), log_end
end

-- Returns how many letters it has moved and skipped, and whether it has reached `to`.
local function retry_some(edit, reader, to)
  local key, index = layout.dead_cursor_key(reader.partition), 0
  local moved = { retried = 0, skipped = 0 }
  local offset = dead_letters.unread(reader.topic, reader.partition, edit.tx:get(edit.table, key))
  reader:seek(offset, 0)
  while offset < to do
    local letter = must(reader:peek(index))
    if not letter then offset = to break end
    if not edit:admits(record_size(letter.key, letter.value, letter.headers)) then break end
    local record = original(edit.state, reader.name, letter, edit.now)
    local size = record and record_size(record.key, record.value, record.headers) or 0
    if size > dead_letters.RECORD_MAX then
      moved.skipped = moved.skipped + 1
    elseif record then
      edit:put_delayed(edit.now, record)
      moved.retried = moved.retried + 1
    end
    offset, index = letter.offset + 1, index + 1
  end
  edit:set(key, layout.encode_cursor(bytes.hex(core.topic_id(reader.topic)), offset, 0, 0))
  edit:count("dead", -math.min(edit:read_counts().dead, moved.retried + moved.skipped))
  moved.is_over = offset >= to
  return moved
end

--- Offers the letters again that have not been yet. Returns how many, and how many were too large.
---@param state sediment.queue.state
---@param name string of the topic
---@return integer retried, integer skipped
function dead_letters.retry(state, name)
  local topic, retried, skipped = dead_letters.open(state.store, name), 0, 0
  for p = 0, must(topic:partitions()) - 1 do
    local reader, to = Reader.new(topic, name, p), must(topic:latest(p))
    repeat
      local done, moved, code = Edit.run(state, retry_some, reader, to)
      must(done, moved, code)
      retried, skipped = retried + moved.retried, skipped + moved.skipped
    until moved.is_over
    reader:close()
  end
  return retried, skipped
end

return dead_letters
