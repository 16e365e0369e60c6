-- Splits a stream of JSON into objects and their members. Values keep their source text, which a
-- decoder such as cjson would not do: it rounds 64-bit ids and reorders members.
local unicode = require "sediment.base.unicode"

local scanner = {}

local MAX_DEPTH = 150
local CLOSING = { ["{"] = "}", ["["] = "]" }
local LITERALS = { ["true"] = true, ["false"] = true, null = true }
local ESCAPES =
  { b = "\b", f = "\f", n = "\n", r = "\r", t = "\t", ['"'] = '"', ["\\"] = "\\", ["/"] = "/" }

--- Raises { at, expected }. A position past the end means that the text is incomplete.
---@param at integer
---@param expected string
local function fail(at, expected) error({ at = at, expected = expected }, 0) end

---@param s string
---@param at integer
---@return integer at
---@return string character empty at the end
function scanner.skip_space(s, at) return s:match("^[ \t\r\n]*()(.?)", at) end

local skip_space = scanner.skip_space

---@param s string
---@param at integer
---@return integer after
local function skip_string(s, at)
  while true do
    at = s:match('^[^"\\%z\1-\31]*()', at + 1)
    local byte = s:byte(at)
    if byte == 34 then return at + 1 end
    if byte ~= 92 then fail(at, "a closing quote") end
    at = at + 1
    if not ESCAPES[s:sub(at, at)] and not s:find("^u%x%x%x%x", at) then
      fail(s:match("^u%x*()", at) or at, "an escape sequence")
    end
  end
end

---@param s string
---@param at integer
---@return integer after
local function skip_word(s, at)
  local word, after = s:match("^([%w.+-]*)()", at)
  local rest = word:match "^%-?[1-9]%d*(.*)" or word:match "^%-?0(.*)"
  rest = rest and (rest:match "^%.%d+(.*)" or rest)
  if not (LITERALS[word] or rest == "" or rest and rest:find "^[eE][+-]?%d+$") then
    fail(after > #s and after or at, "a value")
  end
  return after
end

--- The bytes of a valid JSON string; nil if it has an unpaired surrogate.
---@param raw string
---@return string?
function scanner.unquote(raw)
  local parts, from = {}, 2
  while true do
    local at = raw:find("\\", from, true)
    parts[#parts + 1] = raw:sub(from, (at or #raw) - 1)
    if not at then return table.concat(parts) end
    local units = {}
    while raw:find("^\\u", at) do
      units[#units + 1], at = tonumber(raw:sub(at + 2, at + 5), 16), at + 6
    end
    local bytes = ESCAPES[raw:sub(at + 1, at + 1)] ---@type string?
    if units[1] then
      bytes, from = unicode.from_utf16(units), at
    else
      from = at + 2
    end
    if not bytes then return nil end
    parts[#parts + 1] = bytes
  end
end

--- Checks one value. The names and source texts of its members are added to the two lists.
---@param s string
---@param at integer
---@param names? string[]
---@param values? string[]
---@param depth? integer
---@return integer after
function scanner.scan(s, at, names, values, depth)
  local c = s:sub(at, at)
  local closing = CLOSING[c]
  if not closing then return (c == '"' and skip_string or skip_word)(s, at) end
  if depth == MAX_DEPTH then fail(at, "at most " .. MAX_DEPTH .. " levels of nesting") end
  at, c = skip_space(s, at + 1)
  if c == closing then return at + 1 end
  while true do
    if closing == "}" then
      if c ~= '"' then fail(at, "a name in double quotes") end
      local after = skip_string(s, at)
      if names then names[#names + 1] = scanner.unquote(s:sub(at, after - 1)) or "" end
      at, c = skip_space(s, after)
      if c ~= ":" then fail(at, "':'") end
      at = skip_space(s, at + 1)
    end
    local after = scanner.scan(s, at, nil, nil, (depth or 0) + 1)
    if values then values[#values + 1] = s:sub(at, after - 1) end
    at, c = skip_space(s, after)
    if c == closing then return at + 1 end
    if c ~= "," then fail(at, "',' or '" .. closing .. "'") end
    at, c = skip_space(s, at + 1)
  end
end

--- Whether the object at the start of the text has its closing brace. It need not be valid.
---@param s string
---@return boolean
function scanner.is_closed(s)
  return s:gsub("\\.", ""):gsub('"[^"]*"?', ""):find "^%b{}" ~= nil
end

--- Removes the white space between the tokens of valid JSON.
---@param raw string
---@return string
function scanner.minify(raw)
  if not raw:find "%s" then return raw end
  local parts, from = {}, 1
  while true do
    local quote = raw:find('"', from, true)
    parts[#parts + 1] = raw:sub(from, (quote or 0) - 1):gsub("%s+", "")
    if not quote then return table.concat(parts) end
    from = skip_string(raw, quote)
    parts[#parts + 1] = raw:sub(quote, from - 1)
  end
end

return scanner
