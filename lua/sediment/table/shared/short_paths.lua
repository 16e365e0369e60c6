-- The usual get, put and incr of a local shared table without a format are one C call each. That
-- declines anything unusual, and a tail call then leaves every check to the general method.
local append_queue = require "sediment.scheduler.append_queue"
local calls = require "sediment.table.shared.direct_calls"
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"
local retention = require "sediment.table.rules.retention"
local steps = require "sediment.table.shared.update_steps"
local to_key = require("sediment.table.class").to_key
local write = require "sediment.table.write"

local short_paths = {}

local DONE = steps.DONE

-- The tables that have short paths, and whether each is a kv. Looking up the receiver also checks
-- its class, without a call of getmetatable. The C calls decline a source that is not the file.
local enabled = setmetatable({}, { __mode = "k" })

--- Call it for each table that is opened.
---@param tbl sediment.table.shared_fields
function short_paths.enable(tbl)
  local has_codec = tbl.decode or tbl.encode or tbl.format
  if tbl.direct and tbl.writable and not has_codec then enabled[tbl] = tbl.kv ~= false end
end

local function get_before(general)
  local get = core.table_get
  return function(self, key)
    local is_kv = enabled[self]
    if is_kv == nil or self.updates_on_read then return general(self, key) end
    local value = get(self.source, is_kv, key)
    if value == false then return general(self, key) end
    return value
  end
end

local function put_before(general)
  local put = calls.put
  return function(self, key, value, options)
    local is_kv = enabled[self]
    if is_kv == nil or append_queue[1] then return general(self, key, value, options) end
    local offset, p, partitions, status, life_ms = put(self.source, is_kv, key, value, options)
    if status == DONE and partitions == 1 and life_ms <= self.longest_life_ms then
      if not self.feed and offset >= self.returned.old_end then return offset, p end
    end
    if offset == false then return general(self, key, value, options) end
    if offset then retention.note_life(self, life_ms) end
    return write.finish_put(self, to_key(key, "put"), value, options, offset, p, partitions, status)
  end
end

local function incr_before(general)
  local incr = calls.incr
  return function(self, key, step, options)
    local is_kv = enabled[self]
    if is_kv == nil or append_queue[1] then return general(self, key, step, options) end
    local offset, p, partitions, status, life_ms, sum = incr(self.source, is_kv, key, step, options)
    if offset == false then return general(self, key, step, options) end
    if not offset then return nil, p, partitions end
    if life_ms > self.longest_life_ms then retention.note_life(self, life_ms) end
    if status == DONE and partitions == self.partitions and not self.feed then return sum end
    local done, message, code =
      write.finish_direct(self, to_key(key, "incr"), sum, offset, p, partitions, status)
    if not done then return nil, message, code end
    return sum
  end
end

---@param Table table the class of shared tables, with its general methods
function short_paths.add_to(Table)
  -- LuaJIT compiles the general `get` into less than an ordinary C call costs.
  if not compiled.ffi then Table.get = get_before(Table.get) end
  Table.put, Table.incr = put_before(Table.put), incr_before(Table.incr)
end

return short_paths
