-- Splits valid Lua source into tokens.
local lua_source = {}

--- The last position of the comment or string that starts at `at`, if one does.
---@param source string
---@param at integer
---@return integer?
function lua_source.literal_end(source, at)
  local comment = source:find("^%-%-", at)
  local level = source:match("^%[(=*)%[", comment and at + 2 or at)
  if level then return (select(2, source:find("]" .. level .. "]", at, true))) end
  if comment then return source:find("[\r\n]", at) or #source end
  local quote = source:match("^['\"]", at)
  if not quote then return nil end
  while true do
    at = assert(source:find("[\\" .. quote .. "]", at + 1))
    if source:sub(at, at) == quote then return at end
    at = at + 1
  end
end

-- The sign of an exponent becomes an operator between two numbers. LuaJIT allows non-ASCII names.
local SHAPES = {
  "^%.?%d[%w.]*", "^[%w_\128-\255]+", "^%.%.?%.?", "^[=~<>]=", "^<<", "^>>", "^//", "^::", "^.",
}

--- Comments are left out, and every string is the token `"`.
---@param source string
---@return string[] tokens
---@return integer[] lines
---@return table<integer, string> strings with their quotes, by the index of their token
function lua_source.tokens(source)
  source = source:gsub("\r\n?", "\n")
  local tokens, lines, strings, line = {}, {}, {}, 1
  local at, line_end = source:find "%S", source:find "\n"
  while at do
    while line_end and line_end < at do
      line, line_end = line + 1, source:find("\n", line_end + 1)
    end
    local last = lua_source.literal_end(source, at)
    local token = last and '"'
    for _, shape in ipairs(SHAPES) do token = token or source:match(shape, at) end
    if not source:find("^%-%-", at) then
      local n = #tokens + 1
      tokens[n], lines[n], strings[n] = token, line, last and source:sub(at, last)
    end
    at = source:find("%S", last and last + 1 or at + #token)
  end
  return tokens, lines, strings
end

---@param words string separated by spaces
---@return table<string, true>
function lua_source.set(words)
  local members = {}
  for word in words:gmatch "%S+" do members[word] = true end
  return members
end

return lua_source
