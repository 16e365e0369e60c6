-- The short paths of `tx`, for the first run of a function on a shared table of plain bytes.
--
-- They leave the attempt as the general methods would, so a run can mix both. Whatever they decline
-- goes to those by a tail call, which keeps the position of an error.
local access = require "sediment.table.rules.access"
local calls = require "sediment.local.transaction_calls"
local incr_expire = require "sediment.table.rules.incr_expire"
local transaction = require "sediment.transaction"

local Tx, General = transaction.subclass()
local direct = { Tx = Tx }

local HUGE, NO_INIT, type = math.huge, 0 / 0, type
local get, incr, put, start = calls.get, calls.incr, calls.put, calls.start

--- Returns the table's map if the short paths can use it. The attempt keeps that in `maps`.
---@param tbl table
---@return any
function direct.map_of(tbl)
  if tbl.decode or tbl.encode or tbl.format or tbl.feed or tbl.is_readonly then return nil end
  return tbl.map and tbl.writable and tbl.map or nil
end

-- Returns the attempt and the map, once the commit checks the table's log from its present state.
local function begin_read(tx, tbl)
  local attempt = tx and tx.attempt
  local map = attempt and attempt.maps[tbl]
  if not map or map ~= tbl.source or tx.failure then return nil end
  local tables, topic = attempt.tables, tbl.topic
  local started = tables[tbl]
  if started == topic then return attempt, map end
  local partitions = start(attempt.buffer, map, tbl.kv)
  if not partitions then return nil end
  if started == nil then attempt[#attempt + 1] = tbl end
  tables[tbl], tbl.partitions = topic, partitions
  return attempt, map
end

-- The first value without a deadline takes the general path, which checks the topic's retention.
local function write(tx, tbl, key, value)
  local attempt = tx and tx.attempt
  local map = attempt and attempt.maps[tbl]
  if not map or map ~= tbl.source or tx.failure then return false end
  if value and tbl.longest_life_ms < HUGE then return false end
  if not put(attempt.buffer, map, tbl.kv, key, value) then return false end
  if attempt.tables[tbl] == nil then attempt.tables[tbl], attempt[#attempt + 1] = false, tbl end
  attempt.has_writes = true
  return true
end

function Tx:get(tbl, key)
  local attempt, map = begin_read(self, tbl)
  if attempt then
    local value = get(attempt.buffer, map, key)
    if value ~= false then return value end
  end
  return General.get(self, tbl, key)
end

function Tx:put(tbl, key, value, options)
  if value and options == nil and write(self, tbl, key, value) then return true end
  return General.put(self, tbl, key, value, options)
end

function Tx:delete(tbl, key, options)
  if options == nil and write(self, tbl, key, nil) then return true end
  return General.delete(self, tbl, key, options)
end

function Tx:incr(tbl, key, step, options)
  local attempt, map = begin_read(self, tbl)
  if attempt and type(key) == "string" and tbl.longest_life_ms == HUGE then
    local by, init, ttl_ms = incr_expire.incr_arguments(access.TRANSACTION, step, options)
    local sum = not ttl_ms and incr(attempt.buffer, map, tbl.kv, key, by, init or NO_INIT)
    if sum then
      attempt.has_writes = true
      return sum
    end
  end
  return General.incr(self, tbl, key, step, options)
end

return direct
