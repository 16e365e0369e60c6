-- Reads of the remote tier. Threads fetch the bytes; meanwhile the C module reports would_block,
-- and these wrappers repeat the call. Stores opened with the plain module never report it.
require "sediment"
local check = require "sediment.base.check"
local core = require "sediment.core"
local phase = require "resty.sediment.phase"

local remote = {}

---@return true?, string?, string?
local function pause()
  if phase.can_yield() then ngx.sleep(0.001)
  elseif phase.can_block() then core.sleep_ms(1)
  else
    return nil, "the records are in the remote tier, and this phase cannot wait for them; "
      .. "read them in a timer (ngx.timer.at)", "would_block"
  end
  return true
end

--- Keeps a plain store's reads from blocking on the tier.
---@param store sediment.store
function remote.attach(store) core.never_wait_for_tier(store) end

--- Wraps a function that returns nil, message, code.
---@param f function
---@return function
function remote.waiting(f)
  local function settle(a, b, c, ...)
    local result, _, code = ...
    if result ~= nil or code ~= "would_block" then return ... end
    local resumed, message = pause()
    if not resumed then return nil, message, code end
    return settle(a, b, c, f(a, b, c))
  end
  return function(a, b, c) return settle(a, b, c, f(a, b, c)) end
end

-- Consumers and tables use the plain objects, so the methods are replaced there.
local Topic, Reader = core.topic, core.reader_methods
local records, find_time, next_record = Topic.records, Topic.offset_for_time, Reader.next
local find_time_waiting, next_waiting = remote.waiting(find_time), remote.waiting(next_record)

function Topic.offset_for_time(...)
  return check.relay_to(2, "offset_for_time", pcall(find_time_waiting, ...))
end

function Reader.next(reader)
  local offset, key, value, timestamp, headers = next_record(reader)
  if offset == nil and value == "would_block" then return next_waiting(reader) end
  return offset, key, value, timestamp, headers
end

-- The plain method and its iterator return false for would_block.
function Topic.records(topic, options)
  local read = check.relay_to(3, "records", pcall(records, topic, options))
  if not read and check.or_throw(pause()) then return Topic.records(topic, options) end
  local function iterate()
    local offset, key, value, timestamp, headers, partition = read()
    if partition then return offset, key, value, timestamp, headers, partition end
    if offset then return offset, key, value, timestamp, headers end
    if offset == nil then return nil end
    check.or_throw(pause())
    return iterate()
  end
  return iterate
end

return remote
