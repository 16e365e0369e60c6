-- What incr and expire write. They log the result, because compaction would drop an increment.
-- Each takes the `modify` function of a table, a transaction or a job (conditional_writes.lua), and
-- that function's first argument. csrc/store/table/counter.h has the rule for the short paths.
local access = require "sediment.table.rules.access"
local check = require "sediment.base.check"
local conditional = require "sediment.table.rules.conditional_writes"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local incr_start = require "sediment.table.rules.incr_start"
local shown_key = require "sediment.table.values.shown_key"
local usage = require "sediment.base.usage"

local incr_expire = {}

local EXACT = 2 ^ 53
local SYNC = { sync = true }
local NIL_STEP = "step: number expected, got nil; pass 1, or `field or 0` if a field may be missing"
local number_type, to_integer = rawget(math, "type"), rawget(math, "tointeger")

local function apply(modify, writer, tbl, key, change)
  local message, code = tbl.before_write(tbl, key)
  if message then return nil, message, code end
  return modify(writer, tbl, key, change)
end

local missing = conditional.missing

-- ---- incr ----

local function check_number(argument, name, n)
  local is_finite = type(n) == "number" and math.abs(n) < math.huge
  if not is_finite then
    usage.reject("incr", argument, name .. ": finite number expected, got " .. check.shown(n))
  end
end

--- Returns the arguments after the key. Only an omitted step is 1: nil is often a missing field.
---@return any step, any options
function incr_expire.with_step(...)
  if select("#", ...) == 0 then return 1 end
  return ...
end

---@param signature sediment.table.signature
---@param step any
---@param options any
---@return number step, number? init, integer? ttl_ms, boolean? sync
function incr_expire.incr_arguments(signature, step, options)
  if step == nil then usage.reject("incr", signature.shift + 2, NIL_STEP) end
  check_number(signature.shift + 2, "step", step)
  if options == nil then return step end
  local argument = signature.shift + 3
  usage.check_options("incr", argument, options, signature.options.incr)
  local ms = access.ttl_ms("incr", argument, options.ttl)
  if options.init then check_number(argument, "init", options.init) end
  return step, options.init, ms, options.sync
end

-- Returns false for another value. It is stricter than tonumber, which also accepts hexadecimal,
-- and on LuaJIT "nan".
local function stored_number(format, bytes)
  local text = bytes
  if format then text = errors.catch(format.text, bytes) end
  if not (text and text:find "^%-?%d+%.?%d*[eE]?[-+]?%d*$") then return false end
  return tonumber(text) or false
end

-- Returns nil if this Lua would round or wrap an integer.
local function sum_of(a, b)
  if to_integer and math.abs(b) < EXACT then b = to_integer(b) or b end
  local sum = a + b
  local is_integer = number_type and number_type(sum) == "integer"
  if is_integer then
    local has_wrapped = (sum < a) ~= (b < 0)
    if has_wrapped then return nil end
    return sum
  end
  if math.max(math.abs(a), math.abs(b), math.abs(sum)) >= EXACT then return nil end
  return to_integer and to_integer(sum) or sum
end

incr_expire.sum = sum_of

---@param modify sediment.table.modify
---@param writer any
---@param tbl table
---@param key string
---@param step number this and the rest are from incr_arguments
---@param init? number
---@param ms? integer
---@param sync? boolean
---@return number?, string?, string?, sediment.outcome?
function incr_expire.incr(modify, writer, tbl, key, step, init, ms, sync)
  local old, sum
  local format = tbl.format
  if format and not format.is_number then
    usage.raise(("incr: the values of the format %s are not numbers"):format(format.name))
  end
  local function decide(text, deadline, now)
    old, deadline = incr_start(text and stored_number(format, text), deadline, init, ms, now)
    sum = old and sum_of(old, step)
    if not sum then return nil end
    if format then return (format.encode(sum)), deadline end
    return core.key(sum) or sum, deadline
  end
  local change = { method = "incr", decide = decide, options = sync and SYNC or nil }
  local offset, message, code, outcome = apply(modify, writer, tbl, key, change)
  if offset then return sum end
  if offset == nil then return nil, message, code, outcome end
  if old == nil then return missing(key) end
  if not old then
    return nil, "the value of key " .. shown_key(key)
      .. " is not a number, or has a space or newline around it", "invalid_record"
  end
  local problem = " is too large to be exact"
  if format and sum then problem = " does not fit the format " .. format.name end
  return nil, "the sum for key " .. shown_key(key) .. problem, "too_large"
end

-- ---- expire ----

--- Checks the arguments of expire.
---@param signature sediment.table.signature
---@param ttl any
---@param options any
---@return sediment.table.change
function incr_expire.expiry(signature, ttl, options)
  local ms = access.ttl_ms("expire", signature.shift + 2, ttl == nil and "" or ttl)
  local change = { method = "expire", keeps_headers = true }
  function change.decide(text, _, now) return text, ms and now + ms end
  if options == nil then return change end
  usage.check_options("expire", signature.shift + 3, options, signature.options.expire)
  change.if_offset, change.if_partition = access.condition(signature, "expire", options)
  change.options = options.sync and SYNC or nil
  return change
end

---@param modify sediment.table.modify
---@param writer any
---@param tbl table
---@param key string
---@param change sediment.table.change from `expiry`
---@return true? ok, any offset_or_message, string? code, sediment.outcome? outcome
function incr_expire.expire(modify, writer, tbl, key, change)
  local offset, message, code, outcome = apply(modify, writer, tbl, key, change)
  if offset == false then return missing(key) end
  if not offset then return nil, message, code, outcome end
  return true, offset
end

return incr_expire
