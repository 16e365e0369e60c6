-- Finds undefined words in topics files and in the settings of scripts.
--
-- To Lua, `cleanup_policy = compact` assigns nil, which would select the default. Reading an
-- undefined name is legitimate in `if jit then` or `n = n or 0`, so the reads are recorded while
-- the file is evaluated and then compared with how its source uses each name.
local undefined = {}

---@class sediment.undefined_read
---@field name string
---@field line integer

---@param words string
---@return table<string, true>
local function set(words)
  local members = {}
  for word in words:gmatch "%S+" do members[word] = true end
  return members
end

local OPENS, CLOSES = set "{ ( [ function do if repeat", set "} ) ] end until"
local BEFORE_TEST, AFTER_TEST = set "if elseif while until not", set "and then do"
local COMPARES = set "== ~="

--- The last position of the comment or string that starts at `at`, if one does.
---@param source string
---@param at integer
---@return integer?
local function literal_end(source, at)
  local comment = source:find("^%-%-", at)
  local level = source:match("^%[(=*)%[", comment and at + 2 or at)
  if level then return (select(2, source:find("]" .. level .. "]", at, true))) end
  if comment then return source:find("[\r\n]", at) or #source end
  local quote = source:match("^['\"]", at)
  while quote do
    at = assert(source:find("[\\" .. quote .. "]", at + 1))
    if source:sub(at, at) == quote then return at end
    at = at + 1
  end
end

--- Splits valid Lua source. A dotted name is one token, and every string is a quote.
---@param source string
---@return string[]
local function tokenize(source)
  local tokens, at = {}, source:find "%S"
  while at do
    local last = literal_end(source, at)
    if not last then
      local token = source:match("^[%w_][%w_.]*", at) or source:match("^[=~<>]=", at)
        or source:sub(at, at)
      tokens[#tokens + 1], last = token, at + #token - 1
    elseif source:sub(at, at) ~= "-" then
      tokens[#tokens + 1] = '"'
    end
    at = source:find("%S", last + 1)
  end
  return tokens
end

--- Whether the code around a name expects that it may be nil.
---@param tokens string[]
---@param i integer
---@return boolean
local function is_test(tokens, i)
  local before, after = tokens[i - 1], tokens[i + 1]
  return BEFORE_TEST[before] or AFTER_TEST[after] or after == "or" and before ~= "and"
    or COMPARES[after] and tokens[i + 2] == "nil" or COMPARES[before] and tokens[i - 2] == "nil"
    or before == "(" and tokens[i - 2] == "type"
    or before == "(" and after == ")" and tokens[i + 2] == "or"
    or before == "=" and tokens[i - 2] == tokens[i] and tokens[i - 3] == "local"
end

---@param tokens string[]
---@return table<string, true> tested names that may be nil
---@return table<string, true> stored names whose value goes into a table
local function classify(tokens)
  local tested, stored, origin, in_table = {}, {}, {}, { false }
  for i, token in ipairs(tokens) do
    if OPENS[token] then
      in_table[#in_table + 1] = token == "{" or token == "(" and in_table[#in_table]
    elseif CLOSES[token] then
      in_table[#in_table] = nil
    elseif token:find "^[%a_]" and tokens[i + 1] ~= "=" then
      local target, name = tokens[i - 1] == "=" and tokens[i - 2], origin[token] or token
      if is_test(tokens, i) then
        tested[token], tested[name] = true, true
      elseif in_table[#in_table] or target and target:find "[.%]]" then
        stored[token], stored[name] = true, true
      elseif target then
        origin[target] = name
      end
    end
  end
  return tested, stored
end

--- Records which undefined names a chunk reads, until the returned function is called.
---@param env table the chunk's environment, which inherits from _G
---@param chunk string
---@return fun(): sediment.undefined_read[]
function undefined.watch(env, chunk)
  local reads, seen = {}, {}
  local function recorder(prefix, parent)
    return function(_, key)
      local value, name = parent[key], prefix .. tostring(key)
      local caller = value == nil and not seen[name] and debug.getinfo(2, "Sl")
      if caller and caller.source == "@" .. chunk then
        reads[#reads + 1], seen[name] = { name = name, line = caller.currentline }, true
      end
      return value
    end
  end
  local meta = getmetatable(env)
  meta.__index = recorder("", _G)
  -- `retention_ms = math.maxinteger` is nil on LuaJIT.
  setmetatable(math, { __index = recorder("math.", {}) })
  return function()
    meta.__index = _G
    setmetatable(math, nil)
    return reads
  end
end

--- The first read that is an error.
---@param reads sediment.undefined_read[]
---@param source string
---@param is_script boolean a script is a program, so only what it stores in tables is checked
---@return sediment.undefined_read?
function undefined.find(reads, source, is_script)
  if #reads == 0 then return nil end
  local tested, stored = classify(tokenize(source))
  for _, read in ipairs(reads) do
    if not tested[read.name] and (stored[read.name] or not is_script) then return read end
  end
end

return undefined
