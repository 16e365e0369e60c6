-- The record values of a dict: `kind:expires:flags:payload`. docs/format.md specifies them.
local encoding = {}

local find, format, sub = string.find, string.format, string.sub

local KINDS = { string = "s", number = "n", boolean = "b" }
local IS_KIND = { s = true, n = true, b = true, l = true }
local BOOLEANS = { ["true"] = true, ["false"] = false }
-- Only LuaJIT's tonumber reads these.
local SPECIAL = { inf = math.huge, ["-inf"] = -math.huge, nan = 0 / 0, ["-0"] = -1 / math.huge }

--- Raised when a key's value was not written by a dict.
encoding.MALFORMED = { message = "value was not written by a dict" }

---@param value string|number|boolean
---@return string kind
---@return string payload
function encoding.to_payload(value)
  local kind = KINDS[type(value)]
  if type(value) == "string" then return kind, value end
  if kind == "n" then return kind, value ~= value and "nan" or format("%.17g", value) end
  return kind, value and "true" or "false"
end

---@param kind string not that of a list
---@param payload string
---@return string|number|boolean
function encoding.to_value(kind, payload)
  if kind == "s" then return payload end
  local value ---@type number|boolean|nil
  if kind == "b" then value = BOOLEANS[payload] end
  if kind == "n" then value = SPECIAL[payload] or tonumber(payload) end
  if value == nil then error(encoding.MALFORMED) end
  return value
end

---@param kind string
---@param expires number milliseconds since the epoch, or 0 for never
---@param flags integer
---@param payload string
---@return string
function encoding.pack(kind, expires, flags, payload)
  if expires == 0 and flags == 0 then return kind .. ":0:0:" .. payload end
  return format("%s:%.0f:%d:", kind, expires, flags) .. payload
end

-- Returns the number at `from`, and the position after its colon.
local function read_number(text, from)
  local colon = find(text, ":", from, true)
  local number = colon and tonumber(sub(text, from, colon - 1))
  if not number or number % 1 ~= 0 then return nil, from end
  return number, colon + 1
end

--- Returns nil for a value in another format.
---@param text string
---@return string? kind
---@return number expires
---@return integer flags
---@return integer at where the payload begins
function encoding.header(text)
  local kind = sub(text, 1, 1)
  if not IS_KIND[kind] then return nil, 0, 0, 1 end
  if sub(text, 2, 6) == ":0:0:" then return kind, 0, 0, 7 end
  local expires, next_field = read_number(text, 3)
  local flags, at = read_number(text, next_field)
  if not (expires and flags) or sub(text, 2, 2) ~= ":" then return nil, 0, 0, 1 end
  return kind, expires, flags, at
end

-- A list's payload is `length:`, followed by `<kind><size>:<payload>` for each element.

--- Returns a list's length, and the position of its first element.
---@param list string
---@return integer, integer
function encoding.length(list)
  local length, at = read_number(list, 1)
  if not length or length < 0 then error(encoding.MALFORMED) end
  return length, at
end

encoding.EMPTY_LIST = "0:"

--- Returns the new list and its length.
---@param list string
---@param value string|number
---@param at_head boolean
---@return string, integer
function encoding.push(list, value, at_head)
  local length, at = encoding.length(list)
  local kind, payload = encoding.to_payload(value)
  local element, others = format("%s%d:", kind, #payload) .. payload, sub(list, at)
  if at_head then return format("%d:", length + 1) .. element .. others, length + 1 end
  return format("%d:", length + 1) .. others .. element, length + 1
end

-- Returns the bounds of the payload of the element at `at`.
local function locate(list, at)
  local size, first = read_number(list, at + 1)
  if not size or size < 0 or first + size - 1 > #list then error(encoding.MALFORMED) end
  return first, first + size - 1
end

--- Returns the removed element, and the remaining list unless it is empty.
---@param list string
---@param at_head boolean
---@return string|number|boolean, string?
function encoding.pop(list, at_head)
  local length, start = encoding.length(list)
  local at = start
  local first, last = locate(list, at)
  local index = at_head and 1 or length
  for _ = 2, index do
    at = last + 1
    first, last = locate(list, at)
  end
  local value = encoding.to_value(sub(list, at, at), sub(list, first, last))
  if length <= 1 then return value, nil end
  return value, format("%d:", length - 1) .. sub(list, start, at - 1) .. sub(list, last + 1)
end

return encoding
