-- The methods of ordered tables. Other tables have them too, to report the usage error.
local check = require "sediment.base.check"
local freshness = require "sediment.table.kv.freshness"
local less = require("sediment.table.shared.sorted_keys").less
local range = require "sediment.table.shared.range"
local usage = require "sediment.base.usage"
local view_reads = require "sediment.table.rules.view_reads"

local ordered = {}

---@class sediment.range_options
---@field prefix? string only keys that start with this
---@field from? string the lower bound, inclusive
---@field to? string the upper bound, exclusive
---@field after? string continue after this key, in the direction of the iteration
---@field reverse? boolean in descending order
---@field limit? integer return at most this many keys

local OPTIONS = {
  prefix = "string", from = "string", to = "string", after = "string", reverse = "boolean",
  limit = "count",
}

-- The first string after all that have the prefix, or nil if there is none.
local function end_of(prefix)
  local size = #prefix
  while size > 0 and prefix:byte(size) == 255 do size = size - 1 end
  if size == 0 then return nil end
  return prefix:sub(1, size - 1) .. string.char(prefix:byte(size) + 1)
end

-- Either bound may be absent.
local function lower(a, b)
  if not (a and b) then return a or b end
  if less(b, a) then return b end
  return a
end

local function higher(a, b)
  if not (a and b) then return a or b end
  if less(a, b) then return b end
  return a
end

--- Returns where an iteration starts and stops, as shared/range.lua takes them.
---@param options sediment.range_options already checked
---@return string|false start, string|false stop, boolean reverse, boolean inclusive
function ordered.bounds(options)
  local prefix, after = options.prefix, options.after
  local low = higher(options.from, prefix) or false
  local high = lower(options.to, prefix and end_of(prefix)) or false
  if options.reverse then return lower(high, after) or false, low, true, false end
  local start = higher(low, after) or false
  return start, high, false, start ~= after
end

---@param self table
---@param options sediment.range_options already checked
---@return (fun(): string?, any), sediment.table.walk
function ordered.iterator(self, options)
  local start, stop, reverse, inclusive = ordered.bounds(options)
  return range.iterator(self, start, stop, reverse, inclusive, options.limit or math.huge)
end

--- Turns an iterator into the one that a program gets.
---@param self table
---@param iterator fun(): string?, any
---@param walk? sediment.table.walk the iterator's, if it has one
---@return fun(): string?, any
function ordered.loop(self, iterator, walk)
  iterator = view_reads.each_step(self, freshness.each_step(self, iterator))
  if not walk then return iterator end
  return range.with_short_path(self, walk, iterator)
end

local function check_ordered(self, method)
  if self.ordered then return end
  local text = "%s: the table %s is not ordered; open it with { shared = true, ordered = true }"
  usage.raise(text:format(method, self.name))
end

--- Checks a call of `range`.
---@param self table
---@param argument integer the position of the options
---@param options any
---@return sediment.range_options
function ordered.options(self, argument, options)
  check_ordered(self, "range")
  return (check.options("range", argument, options, OPTIONS, 1))
end

local function nearest(self, key, reverse)
  local found, value = range.nearest(self, key, reverse)
  view_reads.confirm(self)
  return found, value
end

---@param Table sediment.table
---@param check_open fun(self: any, method: string)
---@param to_key fun(key: any, method: string): string
function ordered.add_methods(Table, check_open, to_key)
  ---@class sediment.table
  local methods = Table

  --- Iterates over keys and values in the byte order of the keys.
  ---@param options? sediment.range_options
  ---@return fun(): string?, any
  function methods:range(options)
    check_open(self, "range")
    return ordered.loop(self, ordered.iterator(self, ordered.options(self, 1, options)))
  end

  --- The greatest key at or below `key`, and its value; nil if there is none.
  ---@param key string|number
  ---@return string? key, any value
  function methods:floor(key)
    check_open(self, "floor")
    check_ordered(self, "floor")
    return nearest(self, to_key(key, "floor"), true)
  end

  --- The least key at or above `key`, and its value; nil if there is none.
  ---@param key string|number
  ---@return string? key, any value
  function methods:ceiling(key)
    check_open(self, "ceiling")
    check_ordered(self, "ceiling")
    return nearest(self, to_key(key, "ceiling"), false)
  end
end

return ordered
