-- State tables: a topic's last value of every key, kept current.
--
-- A table reads each partition from a position on and applies record by record. It starts over, by mark and sweep, when going on could
-- miss a deletion. Starting over reads the last record of each key, applies what is new, reads on, and drops the keys that are no longer
-- there.
--
-- Invariants. Others compact and delete at any time, also while a table reads:
--
--   1. The table has of each key the last value below the position, or the log has had a newer record of the key from the position on. A
--      record goes only for a newer one of its key, as a tombstone, or with the log start; reading on makes good for the first.
--   2. Below `checked` no tombstone was missed. Before one goes the purge floor is raised to it, so the floor is asked after the reading:
--      if it is below `checked`, where that reading began, all were there to be read, and `checked` moves up to the position. Else one
--      may have been missed, and the table starts over. While it does, none below the end that it reads to can be missed: the records
--      that the tombstone deletes went before it.
--   3. A record may go, before it is read, for one above the end that the reader has. Before it goes, the end of what may be rewritten is
--      raised above the newer one. So reading is done when the position is there, asked after the reading; not before that a table is
--      current, and keys are swept. (That is invariant 1 with nothing newer from the position on.) A log that does not tell that end
--      (false: a cluster's) is taken to be read when a second reading, which began behind the end of the first, has come to its end.
--   4. The log start that a table goes by is the one before it read. If it has moved when an update begins, the keys whose last record
--      is below it are dropped after the reading.
--   5. At any moment, also when `decode` or `on_change` raises or yields, `values`, `live` and `positions` agree. A position moves past a
--      record after the record's value was set and before `on_change` hears of it; what was cut short is done again from there.
--   6. One update at a time: another one, from a callback or from a coroutine that runs while a callback yields, is refused, so that what
--      was read before it is never applied after it, and `on_change` hears of the changes one after the other.
--   7. A key's value may still lie in the snapshot that the table began with (sediment/table/snapshot.lua). Who looks at `values` for more
--      than one key, or starts over, takes over all of it first.
local core = require "sediment.core"
local check = require "sediment.check"
local class = require "sediment.table.class"
local history = require "sediment.table.history"
local origins = require "sediment.table.origins"
local record_size = require "sediment.record_size"
local table_index = require "sediment.table.index"
local table_snapshot = require "sediment.table.snapshot"

---@class sediment.table
local Table, check_open = class.new()
local to_key, awaited = class.to_key, class.awaited

local PAST_STATE = "the table was opened with the option at, so it cannot change"
local TRIES = 100                         -- how often a partition is looked at again when others overtake the reading

-- ---------------------------------------------------------------------------------------------------------------------------- applying

-- Sets the value of a key and tells on_change. The position moves past `offset`; nil: it stays.
local function apply(self, p, key, value, offset, timestamp, headers)
  if self.pace then self.pace(record_size(key, value, headers)) end
  if value ~= nil and self.decode then value = self.decode(value, key, p, offset) end
  if self.indexes then table_index.look(self.indexes, key, value) end
  if self.closed then return end
  local values, on_change = self.values, self.on_change
  local old = values[key]
  if old == nil and self.saved then old = table_snapshot.recall(self, key) end
  if self.indexes then table_index.move(self.indexes, key) end
  if value ~= nil then origins.set(self.origins, key, p, offset, timestamp) end
  values[key] = value
  if value == nil then origins.remove(self.origins, key) end
  if old == nil and value ~= nil then self.live = self.live + 1
  elseif old ~= nil and value == nil then self.live = self.live - 1 end
  if offset then self.positions[p] = offset + 1 end
  self.changes, self.unsaved = self.changes + 1, true
  if on_change and value ~= old then on_change(key, value, old) end
end

-- ---------------------------------------------------------------------------------------------------------------------------- reading

-- Applies what a reader gives from the position on, and notes in `seen`, if given, which keys have a value.
local function apply_all(self, p, reader, seen)
  local next_record, position = reader.next, self.positions[p] or 0
  while true do
    local offset, key, value, timestamp, headers = next_record(reader)
    if offset == nil then
      if key ~= nil then return nil, key, value end
      return true
    end
    if key ~= nil and offset >= position then apply(self, p, key, value, offset, timestamp, headers)
    elseif seen and seen[key] == false then origins.set(self.origins, key, p, offset, timestamp) end
    if seen and key ~= nil and value ~= nil then seen[key] = true end
    if self.closed then return true end
  end
end

local function follow(self, p)
  local reader, message, code = self.log.reader(self.topic, p, self.positions[p], false)
  if not reader then return nil, message, code end
  local done
  done, message, code = apply_all(self, p, reader, self.seen[p])
  if done then self.positions[p], self.unsaved = reader:position(), true end
  reader:close()
  return done, message, code
end

-- Without callbacks, into a table that has nothing yet.
local function load(self, reader)
  local values, loaded = {}, origins.new()
  local count, message, code = self.log.load(reader, values, origins.rows(loaded, 0), loaded)
  if not count then return nil, message, code end
  self.values, self.origins, self.live, self.changes = values, loaded, count, self.changes + count
  return true
end

-- The first half of starting over; settle does the second.
local function mark(self, p, start, log_end)
  local reader, message, code = self.log.reader(self.topic, p, start, true)
  if not reader then return nil, message, code end
  self.starts[p] = nil
  if (self.positions[p] or 0) > log_end then self.positions[p] = nil end
  if self.saved then table_snapshot.recall_all(self) end
  local seen = origins.rows(self.origins, p).size > 0 and {} or nil
  local done
  for _, key in origins.each(self.origins, self.values, p, 0) do seen[key] = false end      -- These still need their offsets.
  self.seen[p], self.unsaved = seen, true
  if self.live == 0 and p == 0 and not (self.decode or self.on_change or self.indexes or self.pace) then
    self.seen[p] = nil
    done, message, code = load(self, reader)
  else done, message, code = apply_all(self, p, reader, self.seen[p]) end
  if done then
    self.positions[p], self.starts[p] = reader:position(), start
    self.checked[p] = self.positions[p]
  end
  reader:close()
  return done, message, code
end

-- Drops the keys that were not seen since the table began to start over.
local function settle(self, p)
  local seen = self.seen[p]
  if not seen then return true end
  for _, key in origins.each(self.origins, self.values, p) do
    if not seen[key] then apply(self, p, key, nil) end             -- does nothing any more once the table is closed
  end
  self.seen[p] = nil
  return true
end

-- Drops the keys whose last record is below the log start.
local function expire(self, p, start)
  if start <= self.starts[p] then return true end
  for _, key in origins.each(self.origins, self.values, p, start) do apply(self, p, key, nil) end
  self.starts[p], self.unsaved = start, true
  return true
end

-- ----------------------------------------------------------------------------------------------------------------------------- updating

-- Keys from a version 1 snapshot have no offsets until the table starts over.
local function lacks_offsets(self, p)
  if self.saved then table_snapshot.recall_all(self) end
  local iterator, _, first = origins.each(self.origins, self.values, p, 0)
  return self.origin == "snapshot" and iterator(nil, first) ~= nil
end

-- A log start that moves during this update is left to the next one: else a table that reads slowly might never be done.
local function must_start_over(self, p, start, log_end, floor, has_read)
  local known = self.starts[p]
  return not known or (not has_read and (start < known or start > self.positions[p] or (start > known and lacks_offsets(self, p))))
    or floor >= self.checked[p] or self.positions[p] > log_end
end

local function is_read(position, rewritten_end, readings)
  if rewritten_end then return readings > 0 and position >= rewritten_end end
  return readings > 1
end

-- Looks and reads by turns, until a look after the reading finds that nothing was missed. `ends` is how far the log was that the reading
-- came to its end in: what is behind the position there, as a transaction that is open, is not to be waited for.
local function update_partition(self, p)
  local readings, known_end, began, first_start = 0, 0, core.monotonic_ms(), nil
  for _ = 1, TRIES do
    local start, log_end, floor, rewritten_end = self.log.bounds(self.topic, p, readings == 0 and self.read_at[p] or nil)
    if not start then return nil, log_end, floor end
    first_start = first_start or start
    local done, message, code
    if must_start_over(self, p, start, log_end, floor, readings > 0) then
      done, message, code = mark(self, p, start, log_end)
    else
      local position = self.positions[p]
      self.checked[p] = position
      if position == log_end or is_read(position, rewritten_end, readings) then
        self.ends[p], self.read_at[p] = math.max(position, known_end), began
        return settle(self, p) and expire(self, p, first_start)
      end
      done, message, code = follow(self, p)
    end
    if self.closed then return true end
    if done then readings, known_end = readings + 1, log_end
    elseif code == "offset_out_of_range" then self.starts[p] = nil
    else return nil, message, code end
  end
  return nil, "partition " .. p .. " keeps being compacted or deleted before it can be read; try again", "busy"
end

local function fail(self, message, code)
  self.was_deleted = self.was_deleted or code == "unknown_topic"
  return nil, message, code
end

-- No position counts in another topic, of `n` partitions.
local function forget_topic(self, n)
  if self.saved then table_snapshot.recall_all(self) end
  for p in pairs(self.positions) do
    self.starts[p] = nil
    if p >= n then
      self.seen[p] = {}
      settle(self, p)
    end
  end
  self.positions, self.ends, self.was_deleted = {}, {}, false
end

-- Of one partition, or of all; returns the number of changes.
local function update(self, only)
  if self.time then return 0 end
  local n, message, code = self.topic:partitions()
  if not n then return fail(self, message, code) end
  local before = self.changes
  if table_snapshot.is_of_other_topic(self, n) then
    forget_topic(self, n)
    only = nil
  end
  for p = only or 0, only or n - 1 do
    local done
    done, message, code = update_partition(self, p)
    if not done then return fail(self, message, code) end
    if self.closed then break end
  end
  if table_snapshot.is_due(self) and not self.closed then table_snapshot.save(self) end
  return self.changes - before
end

-- Which tables are being updated: table -> a token that nothing but the update's own stack holds. So a coroutine that is dropped while a
-- callback yields lets go of its table when it is collected.
local updating = setmetatable({}, { __mode = "kv" })

-- `token` lives until here: compiled code would let go of it once it is in the table.
local function leave(self, token, ok, ...)
  if updating[self] == token then updating[self] = nil end
  if not ok then error(..., 0) end
  return ...
end

-- Does f(self, ...) as the one who changes the table, or writes it down.
local function alone(self, f, ...)
  if updating[self] then return nil, "the table is already being updated, by the caller of this callback or in another " ..
    "coroutine", "busy" end
  local token = {}
  updating[self] = token
  return leave(self, token, pcall(f, self, ...))
end

--- Reads what has come since. Durable or not, what other processes have appended counts. Does the reading on the calling thread, in a Lua
--- loop: `decode`, `on_change` and the functions of indexes may yield, and what they raise goes through to the caller and leaves the table
--- in order. One update at a time: from inside a callback, or in another coroutine while one yields, it changes nothing and answers `busy`.
---@return integer? changes number of records applied and keys dropped
---@return string? message
---@return string? code `busy`, `corrupt`, `io`, `unsupported`, `unknown_topic`, `forked`
function Table:update()
  check_open(self, "update")
  return alone(self, update)
end

local LOOK_MS = 500                       -- between looks for partitions that were added

local function wait_for_news(self, timeout_ms)
  local until_ms = timeout_ms and core.monotonic_ms() + timeout_ms or math.huge
  while true do
    local left = math.max(0, until_ms - core.monotonic_ms())
    local came, message, code = self.topic:partitions()
    if came and table_snapshot.is_of_other_topic(self, came) then return true end
    if came then came, message, code = self.log.wait_any(awaited(self), math.min(left, LOOK_MS)) end
    if came ~= false or left <= LOOK_MS then return came, message, code end
  end
end

--- Waits until something new is in any partition of the topic, whoever appended it, and reads it as `update` does. 0: nothing came in time,
--- or nothing that changes a key. Blocks the thread.
---@param timeout_ms? integer without, for ever, but for Ctrl-C
---@return integer? changes
---@return string? message
---@return string? code as update's
function Table:wait(timeout_ms)
  check_open(self, "wait")
  check.timeout("wait", 1, timeout_ms, 2)
  if self.time then return nil, PAST_STATE, "unsupported" end
  if updating[self] then return alone(self) end
  local came, message, code = wait_for_news(self, timeout_ms)
  if came == nil then return fail(self, message, code) end
  if not came then return 0 end
  return alone(self, update)
end

--- The value of a key, nil when it has none. Touches no file, but for a key whose value is still in the snapshot: damage that has come to
--- that since is raised, as iterators raise.
---@param key string|number a number as append converts it: 24 and 24.0 are "24"
---@return any value
function Table:get(key)
  check_open(self, "get")
  if type(key) ~= "string" then key = to_key(key, "get") end
  local value = self.values[key]
  if value ~= nil or not self.saved then return value end
  if self.saving then return (self.saved:get(key)) end
  return table_snapshot.recall(self, key)
end

--- The value of a key, with the offset and timestamp of its record; nil if it has none.
---@param key string|number
---@return any value
---@return integer? offset
---@return integer? timestamp
function Table:entry(key)
  check_open(self, "entry")
  key = to_key(key, "entry")
  local value = Table.get(self, key)
  if value == nil then return nil end
  local offset, timestamp, p = origins.get(self.origins, self.values, key)
  if offset ~= origins.UNKNOWN then return value, offset, timestamp end
  if self.is_inside(self) then check.or_throw(alone(self)) end
  self.starts[p] = nil
  check.or_throw(self.read_on(self, p))
  return Table.entry(self, key)
end

-- Lists the keys first, because a table that follows its topic changes whenever the loop yields.
local function listed(self, set, prefix)
  local keys, i = {}, 0
  for key in pairs(set) do
    if key:sub(1, #prefix) == prefix then keys[#keys + 1] = key end
  end
  return function()
    repeat i = i + 1 until keys[i] == nil or set[keys[i]] ~= nil
    return keys[i], self.values[keys[i]]
  end
end

-- All of them; while a snapshot is written nothing may move, and only a finalizer could ask.
local function all_values(self, prefix)
  if self.saving then error("the table's snapshot is being written", 2) end
  if self.saved then table_snapshot.recall_all(self) end
  if prefix == "" and not self.follow then return pairs(self.values) end
  return listed(self, self.values, prefix)
end

local function group_of(self, method, name, index_key)
  local group, size = table_index.at(self.indexes, name, index_key)
  if group then return group, size end
  error("bad argument #1 to '" .. method .. "' (there is no index '" .. tostring(name) .. "'; " ..
    "define it with the index option of store:table)", 3)
end

--- Iterates over the keys, and their values, for which the function of an index gave `index_key`, in no order. Update the table after the
--- loop, not inside it.
---@param name string of the index
---@param index_key any
---@return fun(): string?, any iterator
function Table:lookup(name, index_key)
  check_open(self, "lookup")
  local group, values, key = group_of(self, "lookup", name, index_key), self.values, nil
  if self.follow then return listed(self, group, "") end
  return function()
    key = next(group, key)
    return key, values[key]
  end
end

--- How many keys have a value; with the name of an index, how many of them have `index_key` there. Kept at hand, not counted.
---@param name? string
---@param index_key? any
---@return integer
function Table:count(name, index_key)
  check_open(self, "count")
  if name == nil then return self.live end
  return (select(2, group_of(self, "count", name, index_key)))
end

--- The position: the offset of the next record that `update` will look at.
---@param p? integer partition, default 0
---@return integer? offset
---@return string? message
---@return string? code `unknown_partition`
function Table:offset(p)
  check_open(self, "offset")
  local position = self.positions[p or 0]
  if position then return position end
  return nil, "there is no partition " .. tostring(p) .. " in the table", "unknown_partition"
end

-- ---------------------------------------------------------------------------------------------------------------- for table/write.lua

local function refusal(self)
  if self.time then return PAST_STATE, "readonly" end
  if updating[self] and self.is_inside(self) then return select(2, alone(self)) end
end

local function apply_next(self, p, key, value, offset, timestamp)
  apply(self, p, key, value, offset, timestamp)
  self.checked[p], self.ends[p] = offset + 1, offset + 1
  return true
end

local function apply_own(self, key, value, offset, p, timestamp, log_start)
  local is_next = self.positions[p] == offset and self.checked[p] == offset and self.starts[p] == log_start
  if not is_next or self.seen[p] or updating[self] or type(value) == "number" then return false end
  if self.decode or self.on_change or self.indexes or self.pace then alone(self, apply_next, p, key, value, offset, timestamp)
  else apply_next(self, p, key, value, offset, timestamp) end
  if table_snapshot.is_due(self) and not self.closed then alone(self, table_snapshot.save) end
  return true
end

local function offset_of(self, key) return (select(2, Table.entry(self, key))) end

-- ------------------------------------------------------------------------------------------------------------------ saving and closing

--- Writes the snapshot, durably, with all that it tells of. Blocks the thread.
---@return integer? bytes
---@return string? message
---@return sediment.code? code `unsupported` (a value that cannot be saved; the key is in the message), `busy` (from inside a callback;
---another table is just writing it; the last update failed), `readonly`, `disk_full`, `io`, `unknown_topic`, `resync` (a cluster's topic
---was made anew: update first)
function Table:snapshot()
  check_open(self, "snapshot")
  if not self.snapshot_name then error("snapshot: the table was opened without the option snapshot", 2) end
  return alone(self, table_snapshot.save)
end

---@class sediment.table_stats
---@field keys integer that have a value
---@field changes integer records applied and keys dropped since it opened
---@field origin "snapshot"|"shared"|"log" what it began with
---@field file_bytes? integer the size of a shared table
---@field note? string why it did not begin with its snapshot
---@field note_code? sediment.code `resync`, `corrupt`, `unsupported`, `io`
---@field snapshot_failure? string why the last snapshot was not written

---@return sediment.table_stats
function Table:stats()
  check_open(self, "stats")
  return {
    keys = self.live, changes = self.changes, origin = self.origin, note = self.note or nil, note_code = self.note_code or nil,
    snapshot_failure = self.failure or nil,
  }
end

-- Writes the snapshot if there is to be one, and it would have anything new.
local function save_at_close(self)
  if self.closed or not (self.snapshot_name and self.unsaved) then return true end
  if self.life.closed then return nil, "no snapshot was written: the store was closed before the table", "closed" end
  return alone(self, table_snapshot.save)
end

--- Writes the snapshot, if there is to be one, and lets go of the values. May be called again. After its store is closed, nothing can be
--- written any more.
---@return true
---@return string? message why no snapshot was written
---@return sediment.code? code as snapshot's
function Table:close()
  check.receiver(self, Table, "close", 2)
  local ok, saved, message, code = pcall(save_at_close, self)
  self.closed = true
  if self.saved then self.saved:close() end
  self.values, self.origins, self.indexes, self.saved, self.live = {}, origins.new(), false, false, 0
  if not ok then error(saved, 0) end
  return true, message, code
end

-- ------------------------------------------------------------------------------------------------------------------------------ opening

local function is_being_updated(self) return updating[self] ~= nil end
local function read_on(self, p) return alone(self, update, p) end

-- Adds the fields of a table in memory to those that all tables have.
local function new(self, options)
  for name, value in pairs {
    on_change = options.on_change or false, time = options.time or false, follow = options.follow or false, map = false,
    values = {}, live = 0,                -- key -> value; how many there are
    origins = origins.new(),
    indexes = options.index and table_index.new(options.index) or false,
    checked = {},                         -- partition -> up to where no deletion was missed
    starts = {}, seen = {},               -- partition -> log start that the values go by, nil: start over; keys not to be swept
    read_at = {},                         -- partition -> when the last update began, by the monotonic clock
    is_inside = is_being_updated, read_on = read_on, iterate = all_values,
    before_write = refusal, apply_own = apply_own, offset_of = offset_of,
    origin = "log", note = false, note_code = false,
    snapshot_name = options.snapshot_name or false, schema = options.schema, snapshot_every = options.snapshot_every,
    saved = false, stale = false,         -- the snapshot that it began with, if that has values left; one that it could not begin with
    unsaved = true, saved_at = 0,         -- whether the snapshot lacks anything; `changes` when one was written, or tried to
    saving = false, failure = false,      -- one is just being written; why the last could not be
  } do self[name] = value end
  return setmetatable(self, Table)
end

local function begin_in_past(self, n)
  local now = self.log.now(self.store)
  for p = 0, n - 1 do
    local records, position, code = history.read(self, p, self.time, now)
    if not records then return nil, position, code end
    for _, record in ipairs(records) do apply(self, p, record[1], record[2], record[3], record[4]) end
    self.positions[p] = position
  end
  return true
end

-- The first reading. What the snapshot has is told first.
local function begin(self)
  local n, message, code = self.topic:partitions()
  if not n then return nil, message, code end
  if self.time then return begin_in_past(self, n) end
  if self.snapshot_name then table_snapshot.restore(self, n) end
  local done
  done, message, code = update(self)
  if done then table_snapshot.tell_vanished(self) end
  return done, message, code
end

return function(fields, options)
  local self = new(fields, options)
  local changes, message, code = begin(self)
  if not changes then return nil, message, code end
  return self
end
