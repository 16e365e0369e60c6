-- What the CSV and JSON formats share: finding a field by name, and reading a timestamp.
local check = require "sediment.check"
local text = require "sediment.command.text"
local unicode = require "sediment.unicode"

local fields = {}

fields.ROLES = { "key", "value", "timestamp" }

---@param name string
---@return string
local function loose(name) return (name:lower():gsub("\194\160", ""):gsub("[%s_-]", "")) end

--- An exact match wins. Otherwise letter case, spaces, dashes and underscores are ignored.
---@param names string[]
---@param wanted string
---@return integer? index
---@return string? problem
function fields.find(names, wanted)
  for _, fold in ipairs { tostring, loose } do
    local found, folded = nil, fold(wanted)
    for i, name in ipairs(names) do
      if fold(name) == folded then
        if found then return nil, ("several fields are named '%s'"):format(wanted) end
        found = i
      end
    end
    if found then return found end
  end
  local known = unicode.abbreviate(table.concat(names, ", "), 300)
  return nil, ("there is no field '%s'; the fields are: %s"):format(wanted, known)
end

---@param sink sediment.sink
---@param bytes string
function fields.check_utf8(sink, bytes)
  if unicode.is_valid(bytes) then return end
  sink.reject "the text is not UTF-8; convert it, for example with `iconv -f windows-1252 -t utf-8`"
end

local DIGITS_BELOW_MS = { s = -3, ms = 0, us = 3, ns = 6 }

--- Moves the decimal point in the text, because a double cannot hold nanoseconds since 1970.
---@param number string
---@param unit string
---@return number
local function to_ms(number, unit)
  local whole, fraction = number:match "^(%d+)%.?(%d*)$"
  local digits = (whole .. fraction .. "000"):sub(1, math.max(0, #whole - DIGITS_BELOW_MS[unit]))
  return tonumber("0" .. digits) --[[@as number]]
end

---@param sink sediment.sink
---@param word string
---@return integer ms
function fields.timestamp(sink, word)
  local unit, trimmed = sink.given.timestamp_unit, #word < 100 and word:match "^%s*(.-)%s*$" or ""
  local n = trimmed:find "^%d+%.?%d*$" and tonumber(trimmed)
  if n and not unit and (n >= 1e8 and n < 1e10 or n >= 1e14) then
    local likely = n < 1e10 and "s" or n < 1e17 and "us" or "ns"
    sink.reject(
      "timestamp %s does not look like milliseconds; pass --timestamp-unit %s",
      trimmed,
      likely
    )
  elseif n and not unit and n < 1e8 then
    sink:warn("timestamp %s is read as milliseconds, which is a time in 1970", trimmed)
  end
  local ms, problem = text.parse_time((trimmed:gsub("^(%d%d%d%d)/(%d%d)/", "%1-%2-")))
  if n then ms = to_ms(trimmed, unit or "ms") end
  if not ms or ms < 0 or ms > 2 ^ 53 then
    local advice = " is not a time since 1970; use 2026-10-30, 2026-10-30T12:00:00Z or milliseconds"
    sink.reject("%s", problem or ("timestamp " .. check.shown(word) .. advice))
  end
  return ms --[[@as integer]]
end

return fields
