--- A persistent ngx.shared.DICT on a shared table; see docs/openresty.md.
---
---     ngx.shared.sessions = assert(require("resty.sediment.dict").new(store, "sessions"))
---
--- This file checks arguments and shapes results as ngx_lua and lua-resty-core do, down to the
--- number of values returned.
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local direct = require "resty.sediment.dict.direct"
local operations = require "resty.sediment.dict.operations"
local room = require "resty.sediment.dict.room"
local storage = require "resty.sediment.dict.storage"

local call = storage.call

local MAX_KEYS, STALE_SECONDS = 10000000, 60
local KEY_BYTES, KEYS_LISTED = 65535, 1024
local FOREVER_MS = 1e14 -- Longer lifetimes would overflow a deadline.
local OPTIONS = { max_keys = "count", default_ttl = "number", stale_ttl = "number" }
local IS_VALUE = { string = true, number = true, boolean = true, ["nil"] = true }

---@class resty.sediment.dict: resty.sediment.dict.settings
local Dict = { __name = "resty.sediment.dict" }
Dict.__index = Dict

function Dict:__tostring() return "resty.sediment.dict (" .. self.name .. ")" end

local function check_zone(self)
  if getmetatable(self) ~= Dict then error('bad "zone" argument', 3) end
end

---@return string? key, string? problem
local function to_key(key)
  if key == nil then return nil, "nil key" end
  if type(key) ~= "string" then key = tostring(key) end
  if key == "" then return nil, "empty key" end
  if #key > KEY_BYTES then return nil, "key too long" end
  return key
end

-- As in ngx_lua, less than a millisecond means no expiry.
local function to_ms(seconds)
  local ms = tonumber(seconds * 1000) or 0 -- The FFI's integers are accepted too.
  return ms >= 1 and ms < FOREVER_MS and math.floor(ms) or 0
end

-- Converts as the FFI does to an int.
local function to_int(number)
  if not (number > -2 ^ 31 - 1 and number < 2 ^ 31) then return math.floor(-2 ^ 31) end
  return number < 0 and 0 - math.floor(-number) or math.floor(number)
end

local function to_flags(flags)
  if not flags then return 0 end
  if flags == true then return 1 end
  return type(flags) == "cdata" and tonumber(flags) or flags
end

local function outcome(result, problem)
  if problem then return nil, problem end
  return result
end

-- Reading

---@param key any
---@return string|number|boolean|nil value, integer|string|nil flags_or_message
function Dict:get(key)
  check_zone(self)
  local name, problem = to_key(key)
  if not name then return nil, problem end
  local is_done, value, extra = direct.get(self, name)
  local is_stale
  if not is_done then value, extra, is_stale = call(self, operations.get, name) end
  if is_stale then return nil end
  if extra then return value, extra end
  return value
end

---@param key any
---@return string|number|boolean|nil value, integer|string|nil flags_or_message, boolean? is_stale
function Dict:get_stale(key)
  check_zone(self)
  local name, problem = to_key(key)
  if not name then return nil, problem end
  local value, extra, is_stale = call(self, operations.get, name)
  if value == nil then return outcome(nil, extra) end
  return value, extra, is_stale
end

---@param key any
---@return number? seconds, string? message
function Dict:ttl(key)
  check_zone(self)
  local name, problem = to_key(key)
  if not name then return nil, problem end
  return outcome(call(self, operations.ttl, name))
end

-- Writing

---@return fun(self: resty.sediment.dict, key: any, value: string|number|boolean|nil,
---  exptime?: number, flags?: integer): boolean?, string?, boolean?
local function new_setter(operation)
  return function(self, key, value, exptime, flags)
    check_zone(self)
    if exptime and exptime < 0 then error('bad "exptime" argument', 2) end
    local name, problem = to_key(key)
    if not name then return nil, problem end
    if not IS_VALUE[type(value)] then return nil, "bad value type" end
    flags = to_flags(flags)
    if type(flags) ~= "number" then
      error(("cannot convert '%s' to 'int'"):format(type(flags)), 2)
    elseif value == nil and operation ~= operations.set then
      return false, "attempt to add or replace nil values", false
    end
    local ms = exptime and to_ms(exptime) or self.default_ms
    flags = to_int(flags)
    if value ~= nil and operation == operations.set then
      local is_done, message = direct.set(self, name, value, ms, flags)
      if is_done then return not message, message, false end
    end
    local done, message =
      call(self, value == nil and operations.delete or operation, name, value, ms, flags)
    return done or false, message, false
  end
end

-- Nothing is evicted, so every write is a safe one.
Dict.set = new_setter(operations.set)
Dict.add = new_setter(operations.add)
Dict.replace = new_setter(operations.replace)
Dict.safe_set, Dict.safe_add = Dict.set, Dict.add

---@param key any
---@return boolean? done, string? message, boolean? forcible
function Dict:delete(key) return Dict.set(self, key, nil) end

local function to_number(name, value)
  return tonumber(value)
    or error(("bad %s arg: number expected, got %s"):format(name, type(value)), 3)
end

---@param key any
---@param value number
---@param init? number
---@param init_ttl? number seconds
---@return number? sum, string? message, boolean? forcible
function Dict:incr(key, value, init, init_ttl)
  check_zone(self)
  local name, problem = to_key(key)
  if not name then return nil, problem end
  local step, ms = tonumber(value), self.default_ms
  if not step then error("cannot convert 'nil' to 'double'", 2) end
  if init then init = to_number("init", init) end
  if init_ttl ~= nil then
    init_ttl = to_number("init_ttl", init_ttl)
    if init_ttl < 0 then error('bad "init_ttl" argument', 2) end
    if not init then error('must provide "init" when providing "init_ttl"', 2) end
    ms = to_ms(init_ttl)
  end
  local is_done, message, sum = direct.incr(self, name, step, init, ms)
  if not is_done then sum, message = call(self, operations.incr, name, step, init, ms) end
  if sum and init then return sum, nil, false end
  return outcome(sum, message)
end

---@param key any
---@param exptime number seconds; 0 removes the expiry
---@return true? done, string? message
function Dict:expire(key, exptime)
  check_zone(self)
  if not exptime then error('bad "exptime" argument', 2) end
  local name, problem = to_key(key)
  if not name then return nil, problem end
  return outcome(call(self, operations.expire, name, to_ms(exptime)))
end

-- Lists. ngx_lua implements these in C, with stricter checks.

local function list_key(method, expected, ...)
  local count, self, key = select("#", ...), ...
  if count ~= expected then
    error(("expecting %d arguments, but only seen %d"):format(expected, count), 3)
  elseif getmetatable(self) ~= Dict then
    error('bad "zone" argument', 3)
  elseif key ~= nil and type(key) ~= "string" and type(key) ~= "number" then
    error(("bad argument #1 to '%s' (string expected, got %s)"):format(method, type(key)), 3)
  end
  return to_key(key)
end

---@return fun(self: resty.sediment.dict, key: string|number, value: string|number):
---  integer?, string?
local function new_push(method, at_head)
  return function(...)
    local name, problem = list_key(method, 3, ...)
    if not name then return nil, problem end
    local self, _, value = ...
    if type(value) ~= "string" and type(value) ~= "number" then return nil, "bad value type" end
    return outcome(call(self, operations.push, name, value, at_head))
  end
end

---@return fun(self: resty.sediment.dict, key: string|number): string|number|nil, string?
local function new_list_method(method, operation, at_head)
  return function(...)
    local name, problem = list_key(method, 2, ...)
    if not name then return nil, problem end
    return outcome(call((...), operation, name, at_head))
  end
end

Dict.lpush, Dict.rpush = new_push("lpush", true), new_push("rpush", false)
Dict.lpop = new_list_method("lpop", operations.pop, true)
Dict.rpop = new_list_method("rpop", operations.pop, false)
Dict.llen = new_list_method("llen", operations.llen)

-- All keys

---@return fun(self: resty.sediment.dict, max_count?: integer): any, string?
local function new_scan(method, default)
  return function(...)
    local count, self, given = select("#", ...), ...
    if count ~= 1 and count ~= 2 then
      error(("expecting 1 or 2 argument(s), but saw %d"):format(count), 2)
    end
    check_zone(self)
    local most = count == 1 and default or tonumber(given)
    if not most then
      error(("bad argument #1 to '%s' (number expected, got %s)"):format(method, type(given)), 2)
    end
    return outcome(call(self, operations[method], to_int(most)))
  end
end

Dict.get_keys, Dict.flush_expired = new_scan("get_keys", KEYS_LISTED), new_scan("flush_expired", 0)

--- Returns nothing, unless it fails.
---@return nil, string? message
function Dict:flush_all()
  check_zone(self)
  local done, message = call(self, operations.flush_all)
  if not done then return nil, message end
end

---@return integer keys
function Dict:capacity()
  check_zone(self)
  return self.max_keys
end

---@return integer? keys, string? message
function Dict:free_space()
  check_zone(self)
  return outcome(call(self, room.free))
end

local function check_arguments(store, name, options)
  local class = getmetatable(store)
  if type(class) ~= "table" or not tostring(class.__name):find "^sediment%..*store$" then
    check.refuse("new", 1, "sediment.store expected, got " .. type(store), 2)
  elseif type(name) ~= "string" then
    check.refuse("new", 2, "name: string expected, got " .. type(name), 2)
  elseif options.max_keys == 0 then
    check.refuse("new", 3, "max_keys: 1 or more expected, got 0", 2)
  end
  local is_valid, problem = core.check_topic_name(name)
  if not is_valid then check.refuse("new", 2, problem, 2) end
  for _, option in ipairs { "default_ttl", "stale_ttl" } do
    local seconds = options[option] or 0
    if seconds ~= 0 and to_ms(seconds) == 0 then
      local text = "%s: 0, or seconds from 0.001 to 1e10 expected, got %s"
      check.refuse("new", 3, text:format(option, seconds), 2)
    end
  end
end

local dict = {}

---@class resty.sediment.dict.options
---@field max_keys? integer beyond this, writing a new key returns "no memory"; default 10 million
---@field default_ttl? number seconds to live for a key that is written without an exptime
---@field stale_ttl? number seconds for which get_stale can read an expired key; default 60

--- Opens the dict in a topic, which is created if it is missing. In init_by_lua*, that happens in
--- each worker on first use.
---@param store sediment.store
---@param name string
---@param options? resty.sediment.dict.options
---@return resty.sediment.dict?, string?, string?
function dict.new(store, name, options)
  options = check.options("new", 3, options, OPTIONS)
  check_arguments(store, name, options)
  local handle = type(store) == "table" and store --[[@as table]] or nil
  local is_cluster = handle and address.is_cluster(handle.path)
  if is_cluster or not check.is_local(store) then
    return nil, "a dict needs a local store: a cluster has no conditional append", "unsupported"
  end
  local self = setmetatable({
    store = store, name = name, max_keys = options.max_keys or MAX_KEYS,
    default_ms = to_ms(options.default_ttl or 0),
    stale_ms = to_ms(options.stale_ttl or STALE_SECONDS), depth = 0, handles = {},
  }, Dict)
  if handle and handle.scheduler:before_fork "new" then return self end
  local first, message, code = storage.open(self)
  if not first then return nil, message, code end
  self.handles[1] = first
  return self
end

return dict
