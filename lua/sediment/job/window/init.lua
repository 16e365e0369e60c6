-- store:window: assigns records to windows by their timestamps. `add` only moves the watermark;
-- closing.lua closes the windows between records, so that a failure there is not the record's.
local check = require "sediment.base.check"
local input = require "sediment.job.window.input"
local times = require "sediment.base.times"
local to_key = require("sediment.table.class").to_key
local transient = require "sediment.base.transient"
local usage = require "sediment.base.usage"

local floor, max, type = math.floor, math.max, type
local SECONDS_END = times.SECONDS_END

local LATE = "late record: its window from %s in '%s' has closed"
local FUTURE = "record from the future: its timestamp, %.0f, is more than grace_ms after the " ..
  "clock, so it is treated as late in '%s'"
local UNKNOWN = "the clock has stepped back, and it is not known which windows of topic '%s' up to "
  .. "%s were emitted; the job can resume at that time, or at once with --from, which empties them"
local UNDATED = "record without a timestamp: it is treated as late in '%s'"
local TOMBSTONE = "the windows of '%s' skip records without a value, such as %s-%d@%.0f"

---@class sediment.window: sediment.window.header
---@field package name string
---@field package set sediment.window.set
---@field package contents sediment.window.contents
---@field package grace integer
---@field package on_late? function
---@field package undone integer|false the outbox's count when the watermark was last read
---@field package is_active boolean a record was added since the set last looked
---@field package outlier_streak integer how many outliers in a row the payloads have had
---@field package closing string[] from index `at` on, complete windows that it has read
---@field package at? integer
---@field package is_due boolean it may have complete windows
local Window = { __name = "sediment.window" }
Window.__index = Window

function Window:__tostring() return ("sediment.window (%s)"):format(self.name) end

local windows = { class = Window }

-- Windows start at the multiples of the step.
local function last_end_by(self, time) return time - (time - self.size) % self.step end

--- Reads the header again if writes were taken back.
---@param self table
function windows.refresh(self)
  local outbox = self.set.outbox
  if self.undone == outbox.undone then return end
  local header = self.contents:header()
  self.undone, self.watermark = outbox.undone, header and header.watermark or -math.huge
  self.emitted = self.contents:emitted(self.watermark)
end

--- Completes the windows that end by that time.
---@param self table
---@param time integer
function windows.advance(self, time)
  if time < self.watermark + self.step then return end
  self.watermark, self.is_due, self.set.is_due = last_end_by(self, time), true, true
  self.contents:set_header(self)
end

local function date(ms) return os.date("!%Y-%m-%dT%H:%M:%SZ", math.floor(ms / 1000)) end

-- The watermark never passes the clock, so if it is later, the clock has stepped back. It then
-- returns to the last window by `finish` that was emitted.
local function rewind(self, finish)
  local now = self.set.outbox.now()
  if self.watermark <= now then return end
  local is_closing = self.is_due or self.closing[self.at or 1]
  if is_closing then return end
  if self.emitted.known_from > now then
    self.set.outbox:fail(transient.note(UNKNOWN:format(self.name, date(self.emitted.known_from))))
  end
  self.watermark = last_end_by(self, self.emitted:last_by(finish))
  self.contents:set_header(self)
end

local function late(self, key, record, kind, message)
  self.set.on_late(self, key, record, not self.on_late and message)
  if self.on_late then self.on_late(record, key, kind) end
  return true
end

local function check_arguments(self, record, fold)
  check.receiver(self, Window, "add", 3)
  if type(record) ~= "table" or type(record.timestamp) ~= "number" then
    usage.reject("add", 2, "a record, or a table with a timestamp in milliseconds, expected")
  elseif type(fold) ~= "function" then
    usage.reject("add", 3, "function expected, got " .. type(fold))
  elseif not self.set.has_begun then
    usage.raise "add: a window cannot be used in init"
  end
  self.set.outbox:check_caller()
end

-- A stored record with a time in seconds passes, and so does what the script derives from it.
local function check_unit(self, timestamp)
  local problem = times.problem("timestamp", timestamp)
  if not problem then return end
  local stored = self.set.outliers:current_record()
  if stored and not times.is_in_seconds(stored.timestamp) then usage.reject("add", 2, problem) end
end

local function is_from_log(record) return record.offset and record.partition and record.topic end

-- Maintenance appends a tombstone for each key that expires, which would count as a second event.
local function skip_tombstone(self, record)
  if self.has_skipped then return true end
  self.has_skipped = true
  local warning = TOMBSTONE:format(self.name, record.topic, record.partition, record.offset)
  self.set.run.notify(warning, "warning")
  return true
end

--- Replaces the value of each open window of the record by `fold(value, record)`.
---@param key string|integer
---@param record { timestamp: number, [string]: any }
---@param fold fun(value: any, record: table): any
---@return true
function Window:add(key, record, fold)
  check_arguments(self, record, fold)
  key = to_key(key, "add")
  windows.refresh(self)
  if self.set.headers and input.is_renewal(self.set) then return true end
  if record.value == nil and is_from_log(record) then return skip_tombstone(self, record) end
  local timestamp, step = record.timestamp, self.step
  if timestamp < SECONDS_END then check_unit(self, timestamp) end
  if timestamp < 0 or timestamp ~= timestamp then
    return late(self, key, record, "undated", UNDATED:format(self.name))
  end
  local time = self.set:at_most_now(timestamp)
  if timestamp > time + self.grace then
    return late(self, key, record, "future", FUTURE:format(timestamp, self.name))
  end
  if timestamp < self.watermark then rewind(self, last_end_by(self, math.floor(timestamp))) end
  -- A producer whose clock is ahead must not use up the grace of the others.
  local next_at = self.watermark + step + self.grace
  if time < next_at then
    self.outlier_streak = 0
  elseif not self.set.outliers:is_current(self, timestamp, next_at) then
    windows.advance(self, math.floor(time) - self.grace)
  end
  timestamp = floor(timestamp)
  local first = last_end_by(self, timestamp) + step
  local open = max(first, self.watermark + step)
  if open <= timestamp + self.size then self.is_active = true end
  -- Without a loop, LuaJIT keeps the caller's trace.
  if step == self.size and open == first and first > self.emitted.last then
    self.contents:fold(first, key, fold, record)
    return true
  end
  local missed = open > first and first
  for finish = open, timestamp + self.size, step do
    if self.emitted:has(finish) then
      missed = missed or finish
    else
      self.contents:fold(finish, key, fold, record)
    end
  end
  if not missed then return true end
  return late(self, key, record, "late", LATE:format(date(missed - self.size), self.name))
end

return windows
