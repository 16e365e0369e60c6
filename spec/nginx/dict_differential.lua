-- Makes the same random calls on a real shared dict and on Sediment's, inside nginx, and compares
-- every result and raised error.
local Random = require "lifecycle.random"
local ffi = require "ffi"

local differential = {}

ffi.cdef 'extern struct { long sec; unsigned long msec; } *spec_time __asm__("ngx_cached_time");'

-- A real dict reads nginx's cached time, which stands still until the handler yields. It moves in
-- even steps and lifetimes are odd, because ngx_lua's versions differ in the last millisecond.
local function set_time(ms) ffi.C.spec_time.sec, ffi.C.spec_time.msec = ms / 1000, ms % 1000 end

function differential.clock() return math.floor(ngx.now() * 1000 + 0.5) end

local NIL, TABLE = {}, {}
local KEYS = { "a", "b", "c", "d", "e", "f", "a:1:\0\255", 7, "7", 1.5, ("k"):rep(65535) }
local BAD_KEYS = { NIL, "", ("k"):rep(65536), true, TABLE }
local NUMBERS = { 0, 1, -1, 42, 0.1, -2.5, 1 / 3, 2 ^ 53, 1e300, 5e-324, -1 / math.huge }
local RARE_NUMBERS = { math.huge, -math.huge, 0 / 0, "3", " 0x10 ", "x", true, false, NIL, TABLE }
local STRINGS = { "", "x", "12", "true", "s:0:0:x", "2:s1:a", "\0\n\255", ("v"):rep(9000) }
local OTHERS = { true, false, NIL, TABLE, print, ngx.null }
local SHORT = { 0.0015, 0.0115, 0.1015, 1.0015 }
local LONG = { 0, 1000.0015, 86400.0015 }
local RARE_TTLS = { NIL, false, -1, 0.0005, "1000.0015", "x", math.huge, 0 / 0, TABLE }
local FLAGS = { NIL, NIL, 0, 1, 7, -1, 2 ^ 31 - 1 }
local RARE_FLAGS = { 1.9, -1.9, -0.5, -2 ^ 31, true, false, "1", TABLE }
local COUNTS = { 0, 1, 3, 2.5, -1, "2", "x", NIL }

local function arguments_of(r, ttls)
  local function among(usual, rare) return r:pick(r:chance(0.1) and rare or usual) end
  local function key() return among(KEYS, BAD_KEYS) end
  local function number() return among(NUMBERS, RARE_NUMBERS) end
  local function ttl() return among(r:chance(0.7) and ttls or LONG, RARE_TTLS) end
  local function value() return r:chance(0.5) and number() or among(STRINGS, OTHERS) end
  local function count() return r:pick(COUNTS) end
  local store = { key, value, ttl, function() return among(FLAGS, RARE_FLAGS) end }
  return {
    get = { key }, get_stale = { key }, ttl = { key }, delete = { key }, expire = { key, ttl },
    set = store, safe_set = store, add = store, safe_add = store, replace = store,
    incr = { key, number, number, ttl }, lpush = { key, value }, rpush = { key, value },
    lpop = { key }, rpop = { key }, llen = { key },
    get_keys = { count }, flush_expired = { count }, flush_all = {},
  }
end

local METHODS = {}
for name in ([[get get get get_stale get_stale ttl ttl delete expire set safe_set add safe_add
  replace incr incr incr lpush lpush rpush rpush lpop rpop llen get_keys]]):gmatch "%S+" do
  METHODS[#METHODS + 1] = name
end

local function pack(...) return { n = select("#", ...), ... } end

local function show(list)
  local words = {}
  for i = 1, list.n do
    local item = list[i]
    words[i] = type(item) == "string" and ("%q"):format(#item > 99 and ngx.md5(item) or item)
      or type(item) == "number" and ("%.17g"):format(item) or tostring(item)
  end
  return table.concat(words, ", ")
end

-- An error in a C function has the method's name only if it is called as one.
local callers = setmetatable({}, { __index = function(self, name)
  local source = "local pack = ... return function(d, ...) return (pack(d:%s(...))) end"
  self[name] = assert(loadstring(source:format(name), "=caller"))(pack)
  return self[name]
end })

local function call(dict, name, arguments)
  local ok, results = pcall(callers[name], dict, unpack(arguments, 1, arguments.n))
  if ok then return results end
  -- LuaJIT's own errors name lines, variables and internal functions.
  local message = results:gsub("^%S+:%d+: ", ""):gsub(" local '%w+' %((.-)%)", " %1")
  return pack("raised", message:match "%((cannot convert.*)%)" or message)
end

local function sorted(keys)
  table.sort(keys)
  keys.n = #keys
  return show(keys)
end

-- A real dict frees expired keys whenever it likes, and lists keys in the order of their use.
local function agree(name, expected, got, real, tolerance)
  if name == "get_keys" and type(expected[1]) == "table" and type(got[1]) == "table" then
    local is_complete = #expected[1] == #real:get_keys(0)
    return #got[1] == #expected[1] and (not is_complete or sorted(got[1]) == sorted(expected[1]))
  elseif name == "get_stale" and show(expected) == "nil" then
    return show(got) == "nil" or got[3] == true or got[2] == "value is a list"
  elseif name == "flush_expired" and tonumber(expected[1]) then
    return got.n == 1 and got[1] >= expected[1]
  elseif name == "ttl" and tonumber(expected[1]) and tonumber(got[1]) and expected[1] > 0 then
    return got.n == 1 and math.abs(got[1] - expected[1]) <= tolerance
  end
  return show(expected) == show(got)
end

--- Returns the number of different outcomes, or raises at the first difference. With `is_timed`,
--- the dict's store must use `differential.clock`; without it, only flush_all expires keys.
function differential.run(real, ours, seed, steps, is_timed)
  local r, now = Random.new(seed), ngx.time() * 1000
  local signatures, outcomes, count = arguments_of(r, is_timed and SHORT or LONG), {}, 0
  for step = 1, steps do
    if is_timed then now = now + r:pick { 0, 0, 0, 2, 2, 10, 60 } end
    set_time(now)
    local name = r:chance(0.01) and r:pick { "flush_all", "flush_expired" } or r:pick(METHODS)
    local signature = signatures[name]
    local arguments = { n = r:chance(0.75) and #signature or r:int(0, #signature + 1) }
    for i = 1, math.min(arguments.n, #signature) do
      local argument = signature[i]()
      if argument ~= NIL then arguments[i] = argument end
    end
    -- A real dict finds an expired key here until it is freed, contrary to its manual.
    if name == "ttl" or name == "expire" then real:flush_expired() end
    local expected, got = call(real, name, arguments), call(ours, name, arguments)
    if not agree(name, expected, got, real, is_timed and 0 or 120) then
      error(("seed %d, step %d: %s(%s) returned %s instead of %s"):format(
        seed, step, name, show(arguments), show(got), show(expected)), 0)
    end
    if name == "flush_expired" then real:flush_expired() end
    local outcome = name .. type(got[1]) .. (type(got[2]) == "string" and got[2] or got.n)
    if not outcomes[outcome] then outcomes[outcome], count = true, count + 1 end
  end
  ngx.update_time()
  return count
end

return differential
