-- Reads that can cover several partitions, or that have `key` or `reverse`.
local Scan = require "sediment.topic.read.scan"
local backward = require "sediment.topic.read.backward"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local forward = require "sediment.topic.read.forward"
local merge = require "sediment.topic.read.merge"
local mistakes = require "sediment.base.mistakes"

local partitions = {}

local FOLLOW_ALL = "follow needs one partition; to follow all, use store:consumer"
local FOLLOW_KEY = "follow needs one partition, and the topic has %d; pass the key's as partition"
local NO_MAP = "%s: {time = ms} or { [partition] = offset } with numbers as keys expected, "
  .. "got the field %s"
local ONE_OFFSET = "%s: an offset belongs to one partition, and the topic has %d; pass "
  .. "{ [partition] = offset }, or choose a partition"

---@param problem string
---@param ... any the arguments of its format
local function reject(problem, ...) check.refuse("records", 1, problem:format(...), 0) end

--- Rejects a read that needs a partition, whatever its other options are.
---@param problem string
---@param ... any the arguments of its format
local function reject_missing(problem, ...) reject("%s", mistakes.note(problem:format(...))) end

-- ------------------------------------------------------------------------------------------ bounds

--- Splits `from` or `to`. In a map, the field `time` is the bound of the partitions that it lacks.
--- JSON turns a sparse map into an array with nulls, or into an object. The keys of an object are
--- rejected, because a paging loop would add numbers beside them, and encode both.
---@param name "from"|"to"
---@param bound any
---@param count number the topic's partitions
---@return table<integer, integer> offsets by partition
---@return any default the bound of the other partitions, which the backend checks
local function split_bound(name, bound, count)
  if type(bound) ~= "table" then return {}, bound end
  local offsets = {}
  for field, value in pairs(bound) do
    local offset = check.position(value)
    if field ~= "time" and value ~= core.null then
      if not check.whole(field) then reject(NO_MAP, name, check.shown(field)) end
      if not check.whole(offset) then
        reject("%s[%.0f]: an offset expected, got %s", name, field, check.shown(value))
      end
      if field < 0 or field >= count then
        errors.fail("unknown_partition", "%s: the topic has no partition %.0f", name, field)
      end
      offsets[field] = offset
    end
  end
  local time = rawget(bound, "time")
  return offsets, time ~= nil and { time = time } or nil
end

---@param options table
---@param count integer the partitions that the read covers
local function reject_single_offsets(options, count)
  if count == 1 then return end
  for _, name in ipairs { "from", "to" } do
    local is_offset = type(check.position(rawget(options, name))) == "number"
    if is_offset then reject_missing(ONE_OFFSET, name, count) end
  end
end

--- Returns the backend's options for each partition that a read covers. They are copies, because
--- the program's loop may change its maps.
---@param options table
---@param count? integer the topic's partitions, unless the options have chosen one
---@return table[]
local function ranges_of(options, count)
  local numbers = { check.position(rawget(options, "partition")) }
  for p = 0, (count or 0) - 1 do numbers[p + 1] = p end
  local starts, from = split_bound("from", rawget(options, "from"), count or math.huge)
  local ends, to = split_bound("to", rawget(options, "to"), count or math.huge)
  local ranges = {}
  for i, p in pairs(numbers) do
    local range = check.copy_with(options, "partition", p)
    range.from, range.to = starts[p] or from, ends[p] or to
    ranges[i] = range
  end
  return ranges
end

-- ----------------------------------------------------------------------------------------- in turn

--- Reads each partition forward, one after the other.
---@param backend sediment.read.backend
---@param log any
---@param options table
---@param count integer the topic's partitions
---@return function iterator
---@return { close: function } reader
function partitions.in_turn(backend, log, options, count)
  if options.follow then reject_missing(FOLLOW_ALL) end
  reject_single_offsets(options, count)
  local ranges, i = ranges_of(options, count), 1
  local read, _, _, reader = backend.open(log, ranges[1])
  local has_reader = true
  local function iterate()
    while true do
      if not has_reader then
        read, _, _, reader = backend.open(log, ranges[i])
        has_reader = true
      end
      local offset, key, value, timestamp, headers = read()
      if offset then return offset, key, value, timestamp, headers, ranges[i].partition end
      if i == #ranges then return nil end
      reader:close()
      i, has_reader = i + 1, false
    end
  end
  local function close() reader:close() end
  return iterate, setmetatable({ close = close }, { __close = close })
end

-- ------------------------------------------------------------------------------------------ merged

---@param options table
---@param count integer the partitions that the read covers
local function check_mergeable(options, count)
  local follows = options.follow and not options.reverse -- The backend rejects both together.
  if follows and options.key == nil then reject_missing(FOLLOW_ALL) end
  reject_single_offsets(options, count)
  if follows then reject_missing(FOLLOW_KEY, count) end
end

--- An integer stands for the key that `append` makes of it.
---@param key any
---@return any
local function stored_key(key) return type(key) == "number" and core.key(key) or key end

--- Applies `key` and `reverse`, and merges the partitions by timestamp.
---@param backend sediment.read.backend
---@param log any
---@param options table
---@param count? integer the topic's partitions, unless the options have chosen one
---@return function iterator
function partitions.merged(backend, log, options, count)
  options = check.copy_with(options, "key", stored_key(rawget(options, "key")))
  local ranges = ranges_of(options, count)
  if #ranges > 1 then check_mergeable(options, #ranges) end
  local pace = options.key and backend.pacer and backend.pacer(log) or nil
  local new_iterator = options.reverse and backward.iterator or forward.iterator
  local iterators = {}
  for i, range in ipairs(ranges) do
    iterators[i] = new_iterator(Scan.open(backend, log, range, #ranges, pace))
  end
  if #iterators == 1 then return iterators[1] end
  return merge(iterators, options.reverse == true)
end

return partitions
