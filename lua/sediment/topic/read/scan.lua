-- A scan is one partition's part of a merge, or of a read with `key` or `reverse`. It fixes its
-- offsets when it is opened, and then reads them in windows.
--
-- A window is a range of offsets that is read forward into a list of bounded size, by a reader of
-- its own. So a scan holds no file or connection between two records, however many partitions are
-- merged, and each window finds its records by offset, whatever compaction has done meanwhile.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local record_size = require "sediment.topic.record_size"

local must = errors.must

---@class sediment.read.scan
---@field backend sediment.read.backend
---@field log any a topic or a standalone partition
---@field life { closed?: boolean } the state of the store
---@field options table the program's, for this partition
---@field partition integer
---@field from integer the offsets from here...
---@field to integer ...and before this one are still to be read
---@field has_fixed_start boolean whether a deletion at `from` is a failure
---@field expected integer how many records the program is expected to take
---@field pace? fun(bytes: integer)
local Scan = {}
Scan.__index = Scan

--- The list has FIELDS values for each entry. Those of a record are what the iterator returns.
--- Corruption for an `on_corrupt` function has false and a `sediment.read.corruption`.
---@class sediment.read.window
---@field list any[]
---@field length integer of the list
---@field bytes integer of its records
---@field reached integer the offsets before it have been read
---@field code? string of the failure that has ended it early
---@field message? string
---@field reader? sediment.read.reader

---@class sediment.read.corruption
---@field from integer
---@field to integer exclusive
---@field message string
---@field ends_window boolean whether it may continue above the window

Scan.FIELDS = 5
Scan.MAX_RECORDS = 4096 -- of a window
Scan.MAX_BYTES = 1024 * 1024 -- A window's last record may exceed it.

local FIELDS, MAX_BYTES = Scan.FIELDS, Scan.MAX_BYTES
local WITHOUT_LIMIT = 64 -- records that are expected at first
local OPENING_BYTES = 16 * 1024 -- A scan of these takes about as long as opening a reader.

---@param backend sediment.read.backend
---@param log any
---@param options table
---@return integer from
---@return integer to
local function span_of(backend, log, options)
  -- On a cluster, a plain reader would begin to fetch. Its span is the same in both directions.
  local is_plain = options.key == nil and options.reverse == nil
  if is_plain then options = check.copy_with(options, "reverse", true) end
  local _, _, _, reader = backend.open(log, options)
  local from, to, code = reader:span()
  reader:close()
  return must(from, to, code), to
end

--- Each partition expects twice its even share of the limit, so that most need only one window.
---@param limit? integer
---@param partition_count integer
---@return integer
local function expected_records(limit, partition_count)
  if not limit then return WITHOUT_LIMIT end
  local share = math.ceil(2 * limit / partition_count)
  return math.max(1, math.floor(math.min(limit, share, Scan.MAX_RECORDS)))
end

--- Raises as `records` does.
---@param backend sediment.read.backend
---@param log any
---@param options table for one partition
---@param partition_count integer the partitions that share its limit
---@param pace? fun(bytes: integer)
---@return sediment.read.scan
function Scan.open(backend, log, options, partition_count, pace)
  local from, to = span_of(backend, log, options)
  return setmetatable({
    backend = backend,
    log = log,
    life = backend.life and backend.life(log) or {},
    options = options,
    partition = math.floor(options.partition),
    from = from,
    to = to,
    has_fixed_start = options.follow or type(check.position(options.from)) == "number",
    expected = expected_records(check.position(options.limit), partition_count),
    pace = pace,
  }, Scan)
end

--- Continues a finished scan with the records that were appended since.
function Scan:extend()
  local options = check.copy_with(self.options, "from", self.from)
  self.from, self.to = span_of(self.backend, self.log, options)
end

--- Moves `from` to the log start if a window has failed because its first offsets were deleted.
--- Returns whether that was the cause.
---@param window sediment.read.window
---@return boolean
function Scan:skip_deleted(window)
  if window.code ~= "offset_out_of_range" then return false end
  local log_start = must(self.log:earliest(self.partition))
  if log_start <= window.reached then return false end
  self.from = log_start
  return true
end

--- Calls the program's `on_corrupt` function.
---@param corruption sediment.read.corruption
function Scan:report(corruption)
  self.options.on_corrupt(corruption.from, corruption.to, corruption.message)
end

function Scan.fail_after_close() error("use after close: the store is closed", 0) end

-- ----------------------------------------------------------------------------------------- windows

--- The program's function is called only when the iterator reaches the corruption. Until then, the
--- window may be discarded and read again.
---@param self sediment.read.scan
---@param window sediment.read.window
---@param window_end integer
---@return any
local function on_corrupt_for(self, window, window_end)
  if type(self.options.on_corrupt) ~= "function" then return self.options.on_corrupt end
  return function(from, to, message)
    local list, length = window.list, window.length
    list[length + 1] = false
    list[length + 2] = { from = from, to = to, message = message, ends_window = to == window_end }
    window.length, window.reached = length + FIELDS, to
  end
end

---@param self sediment.read.scan
---@param window sediment.read.window
---@param to integer
---@param max_records integer
local function fill(self, window, to, max_records)
  local options, list, max_length = self.options, window.list, max_records * FIELDS
  local read, _, _, reader = self.backend.open(self.log, {
    partition = self.partition,
    from = window.reached,
    to = to,
    key = options.key,
    isolation = options.isolation,
    on_corrupt = on_corrupt_for(self, window, to),
  })
  window.reader = reader
  repeat
    local offset, key, value, timestamp, headers = read()
    if offset then
      local length = window.length
      list[length + 1] = offset
      list[length + 2] = key
      list[length + 3] = value
      list[length + 4] = timestamp
      list[length + 5] = headers
      window.length, window.reached = length + FIELDS, offset + 1
      window.bytes = window.bytes + record_size(key, value, headers)
    elseif offset == nil then
      window.reached = to
    elseif self.pace then
      self.pace(key) -- The search for a key has paused after so many bytes.
    end
  until window.reached >= to or window.length >= max_length or window.bytes >= MAX_BYTES
end

--- Reads from `from` until `to`, a full list or a failure.
---@param from integer
---@param to integer
---@param max_records integer
---@return sediment.read.window
function Scan:read_window(from, to, max_records)
  local window = { list = {}, length = 0, bytes = 0, reached = from }
  local _, message, code = errors.catch(fill, self, window, to, max_records)
  window.message, window.code = message, code
  if window.reader then window.reader:close() end
  if self.pace and not code then self.pace(OPENING_BYTES + window.bytes) end
  return window
end

return Scan
