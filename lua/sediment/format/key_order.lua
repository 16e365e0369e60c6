-- Ranges over keys that start with a signed number. Their bytes put the negative keys last, and
-- negative doubles in descending order, so a range is read as one range of bytes for each sign.
local check = require "sediment.base.check"
local usage = require "sediment.base.usage"

local key_order = {}

local SIGN = "\128" -- Negative keys start here.
local NO_ORDER = "the key_format %s cannot order negative keys; use pairs, or a nonnegative 'from'"

---@param bytes string
---@return boolean
function key_order.is_negative(bytes) return (bytes:byte() or 0) >= 128 end

local is_negative = key_order.is_negative

--- The bounds that apply to the keys of one sign, or nil if the range has none of those.
---@param options sediment.range_options
---@param negative boolean
---@return sediment.range_options?
local function part_of(options, negative)
  local part = check.copy_with(options, "prefix")
  for name, is_lower in pairs { from = true, to = false, after = not options.reverse } do
    if part[name] and is_negative(part[name]) ~= negative then
      if is_lower == negative then return nil end
      part[name] = nil
    end
  end
  return part
end

--- Appending a zero byte turns an inclusive bound into an exclusive one, and the reverse.
---@param part sediment.range_options
local function mirror(part)
  part.from, part.to = part.to and part.to .. "\0", part.from and part.from .. "\0"
  if not part.reverse or part.reverse == true then part.reverse = not part.reverse end
end

---@param keys sediment.format
---@param part sediment.range_options
---@param open fun(options: sediment.range_options): function
---@return function
local function open_negative(keys, part, open)
  -- Reading backwards would reverse the windows of each key too.
  local has_no_order = keys.signed == "double" and keys.name ~= "double"
  local function fail() usage.raise(NO_ORDER:format(keys.name)) end
  if has_no_order and (part.from or part.to or part.after) then fail() end
  if keys.signed == "double" then mirror(part) end
  if part.from == nil then part.from = SIGN end
  local iterate = open(part)
  return has_no_order and function() return iterate() and fail() end or iterate
end

---@param first function
---@param second function
---@param left number
---@return fun(): string?, any
local function chained(first, second, left)
  return function()
    if left == 0 then return nil end
    local key, value = first()
    if not key and first ~= second then
      first = second
      key, value = first()
    end
    if key then left = left - 1 end
    return key, value
  end
end

--- Iterates over stored keys in numeric order.
---@param keys sediment.format that is `signed`
---@param options sediment.range_options with stored keys as bounds
---@param open fun(options: sediment.range_options): function checks them, and reads in byte order
---@return fun(): string?, any
function key_order.range(keys, options, open)
  local low, high = part_of(options, true), part_of(options, false)
  if not (low or high) then -- An empty range must have valid options too.
    high = check.copy_with(check.copy_with(options, "from", SIGN), "to")
  end
  if high and high.to == nil then high.to = SIGN end
  local first, second = low and open_negative(keys, low, open), high and open(high)
  if not (first and second) then return first or second --[[@as function]] end
  if options.reverse then first, second = second, first end
  return chained(first, second, options.limit or math.huge)
end

return key_order
