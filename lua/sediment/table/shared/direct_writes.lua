-- The short paths of put and incr, for a shared table that is read from its file. They return as
-- core.table_append, or false to leave the call to the general path.
local append_queue = require "sediment.scheduler.append_queue"
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"

local direct = {}

local ffi, failure = compiled.ffi, core.failure
local table_incr, table_put = core.table_incr, core.table_put
local put = ffi and compiled.bind("map_put", "int",
  "void *, const char *, int, const char *, int, double, void *")
local incr = ffi and compiled.bind("map_incr", "int",
  "void *, const char *, int, double, double, double, void *")
-- sdml_written
local out = ffi and ffi.new "struct { double offset, sum; int partition, partitions, status; }"
local NO_INIT = 0 / 0
local USE_BINDING = 2 -- csrc/lua/table/direct.c

---@param tbl table
---@param key string
---@param value string
---@param ttl_ms? integer
---@return integer|false|nil offset, any partition, any partitions, integer? status
function direct.put(tbl, key, value, ttl_ms)
  local map = tbl.map
  if tbl.source ~= map or tbl.partitions ~= 1 or not tbl.writable then return false end
  if append_queue[1] then return false end
  if not put then return table_put(tbl.topic, key, value, ttl_ms, map) end
  local rc = put(map, key, #key, value, #value, ttl_ms or 0, out)
  if rc == 1 then return out.offset, out.partition, out.partitions, out.status end
  if rc < 0 then return failure(rc) end
  if rc ~= USE_BINDING then return false end
  return table_put(tbl.topic, key, value, ttl_ms, map)
end

---@param tbl table
---@param key string
---@param step number
---@param init? number
---@param ttl_ms? integer
---@return integer|false|nil offset, any partition, any partitions, integer? status, integer? sum
function direct.incr(tbl, key, step, init, ttl_ms)
  if tbl.source ~= tbl.map or not tbl.writable then return false end
  if tbl.decode or append_queue[1] then return false end
  if not incr then return table_incr(tbl.topic, key, step, init, ttl_ms, tbl.map) end
  local rc = incr(tbl.map, key, #key, step, init or NO_INIT, ttl_ms or 0, out)
  if rc == 1 then return out.offset, out.partition, out.partitions, out.status, out.sum end
  if rc < 0 then return failure(rc) end
  if rc ~= USE_BINDING then return false end
  return table_incr(tbl.topic, key, step, init, ttl_ms, tbl.map)
end

return direct
