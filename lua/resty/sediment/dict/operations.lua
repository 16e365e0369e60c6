-- What the methods of a dict do to its table. Each takes a handle and checked arguments, and
-- returns a result, or nil and ngx_lua's error string. Storage failures are raised.
--
-- A table hides a key from its deadline on, so the dict's expiry is part of the value. The record's
-- deadline is later, which leaves get_stale something to read.
local core = require "sediment.core"
local encoding = require "resty.sediment.dict.encoding"
local expired = require "sediment.metadata.expired"
local incr_start = require "sediment.table.rules.incr_start"
local room = require "resty.sediment.dict.room"
local storage = require "resty.sediment.dict.storage"
local table_write = require "sediment.table.write"

local operations = {}

local AS_EXPIRY = { headers = expired.HEADERS }

local must, pack, sub = storage.must, encoding.pack, string.sub

local function clock(handle) return core.now(handle.tbl.store) end

local function expiry(now, ms) return ms > 0 and now + ms or 0 end

local function is_expired(text, now)
  local _, expires = encoding.header(text)
  return expires ~= 0 and expires <= now
end

-- Returns kind, expires, flags and payload, or nil if the key is absent or expired.
---@return string?, any, any, any
local function live(text, now)
  if not text then return nil end
  local kind, expires, flags, at = encoding.header(text)
  if not kind then error(encoding.MALFORMED) end
  if expires ~= 0 and expires <= now then return nil end
  return kind, expires, flags, sub(text, at)
end

local function stored(handle, kind, expires, flags, payload)
  return pack(kind, expires, flags, payload), expires ~= 0 and expires + handle.dict.stale_ms or nil
end

local function modify(handle, key, decide, options)
  local done, message, code = table_write.read_modify_write(handle.tbl, key, decide, options)
  if message and not done then must(nil, message, code) end
end

local function remove_expired(handle, key, now)
  local text = handle.tbl.source:entry(key)
  if not (text and is_expired(text, now)) then return false end
  local removes
  modify(handle, key, function(current)
    removes = not current or is_expired(current, now)
    if removes then return false end
  end, AS_EXPIRY)
  return removes
end

local function admits(handle, key)
  return room.free(handle) > 0 or handle.tbl:get(key) ~= nil
    or room.make(handle, clock(handle), remove_expired)
end

---@return any value, any flags_or_message, boolean? is_stale
function operations.get(handle, key)
  local text = handle.tbl:get(key)
  if not text then return nil end
  local kind, expires, flags, at = encoding.header(text)
  if not kind then error(encoding.MALFORMED) end
  local is_stale = expires ~= 0 and expires <= clock(handle)
  if kind == "l" then return nil, "value is a list", is_stale end
  return encoding.to_value(kind, sub(text, at)), flags ~= 0 and flags or nil, is_stale
end

function operations.delete(handle, key)
  if handle.tbl:get(key) then must(handle.tbl:delete(key)) end
  return true
end

local last_option = { ttl = { ms = 0 } }

-- The library's own form of a ttl needs no formatting. Most calls repeat the previous one.
local function ttl_option(ms)
  if last_option.ttl.ms ~= ms then last_option = { ttl = { ms = ms } } end
  return last_option
end

function operations.set(handle, key, value, ms, flags)
  if not admits(handle, key) then return nil, "no memory" end
  local kind, payload = encoding.to_payload(value)
  local text = pack(kind, ms > 0 and clock(handle) + ms or 0, flags, payload)
  must(handle.tbl:put(key, text, ms > 0 and ttl_option(ms + handle.dict.stale_ms) or nil))
  return true
end

local function set_if(handle, key, value, ms, flags, must_exist)
  local kind, payload = encoding.to_payload(value)
  local applies
  modify(handle, key, function(text, _, now)
    applies = (text ~= nil and not is_expired(text, now)) == must_exist
    if applies then return stored(handle, kind, expiry(now, ms), flags, payload) end
  end)
  if applies then return true end
  return nil, must_exist and "not found" or "exists"
end

function operations.add(handle, key, value, ms, flags)
  if not admits(handle, key) then return nil, "no memory" end
  return set_if(handle, key, value, ms, flags, false)
end

function operations.replace(handle, key, value, ms, flags)
  return set_if(handle, key, value, ms, flags, true)
end

function operations.incr(handle, key, step, init, ms)
  if init and not admits(handle, key) then return nil, "no memory" end
  local sum, problem
  modify(handle, key, function(text, _, now)
    local kind, expires, flags, payload = live(text, now)
    local value = kind and kind == "n" and encoding.to_value(kind, payload) --[[@as number]]
    local old, deadline = incr_start(value, expires, init, ms > 0 and ms or nil, now)
    sum, problem = nil, kind and "not a number" or "not found"
    if not old then return nil end
    local _, digits = encoding.to_payload(old + step * 1.0) -- Lua's integers would wrap.
    sum = encoding.to_value("n", digits)
    return stored(handle, "n", deadline or 0, flags or 0, digits)
  end)
  return sum, not sum and problem or nil
end

function operations.ttl(handle, key)
  local now = clock(handle)
  local kind, expires = live(handle.tbl:get(key), now)
  if not kind then return nil, "not found" end
  return expires ~= 0 and (expires - now) / 1000 or 0
end

function operations.expire(handle, key, ms)
  local found
  modify(handle, key, function(text, _, now)
    local kind, _, flags, payload = live(text, now)
    found = kind ~= nil or nil
    if found then return stored(handle, kind, expiry(now, ms), flags, payload) end
  end)
  return found, not found and "not found" or nil
end

function operations.push(handle, key, value, at_head)
  if not admits(handle, key) then return nil, "no memory" end
  local length
  modify(handle, key, function(text, _, now)
    local kind, expires, _, list = live(text, now)
    length = nil
    if kind and kind ~= "l" then return nil end
    list, length = encoding.push(list or encoding.EMPTY_LIST, value, at_head)
    return stored(handle, "l", expires or expiry(now, handle.dict.default_ms), 0, list)
  end)
  return length, not length and "value not a list" or nil
end

function operations.pop(handle, key, at_head)
  local value, problem
  modify(handle, key, function(text, _, now)
    local kind, expires, _, list = live(text, now)
    value, problem = nil, nil
    if kind and kind ~= "l" then problem = "value not a list" end
    if kind ~= "l" then return nil end
    local rest
    value, rest = encoding.pop(list, at_head)
    if not rest then return false end
    return stored(handle, "l", expires, 0, rest)
  end)
  return value, problem
end

function operations.llen(handle, key)
  local kind, _, _, list = live(handle.tbl:get(key), clock(handle))
  if not list then return 0 end
  if kind ~= "l" then return nil, "value not a list" end
  return (encoding.length(list))
end

function operations.get_keys(handle, most)
  local keys, now = {}, clock(handle)
  for key, text in handle.tbl:pairs() do
    if not is_expired(text, now) then keys[#keys + 1] = key end
    if most > 0 and #keys == most then break end
  end
  return keys
end

-- The keys stay readable by get_stale, as in ngx_lua. Their expiry is not the present time, or a
-- clock that steps back would revive them.
function operations.flush_all(handle)
  local function expire(text, _, now)
    if not text or is_expired(text, now) then return nil end
    local kind, _, flags, at = encoding.header(text)
    if not kind or handle.dict.stale_ms == 0 then return false end
    return pack(kind, 1, flags, sub(text, at)), now + handle.dict.stale_ms
  end
  for key in handle.tbl:pairs() do modify(handle, key, expire) end
  room.reset(handle)
  return true
end

function operations.flush_expired(handle, most)
  local count, now = 0, clock(handle)
  for key in handle.tbl:pairs() do
    if remove_expired(handle, key, now) then count = count + 1 end
    if most > 0 and count == most then break end
  end
  return count
end

return operations
