-- put and delete, for both kinds of table. A table provides:
--
--   before_write(self, key)        returns a message and code if it cannot be written now
--   read_on(self, p)               applies the partition's new records
--   apply_own(self, key, value, offset, p, ...)
--                                  applies the result of core.table_append; false if it is not next
local check = require "sediment.check"
local core = require "sediment.core"
local lazy = require "sediment.lazy"

local shown_key = lazy.func "sediment.table.shown_key"
local table_append = core.table_append
local TRIES = 100

local function copy_with(options, name, value)
  local copy = {}
  for key, given in pairs(options) do copy[key] = given end
  copy[name] = value
  return copy
end

-- In nginx, `writer` is a handle that yields while it waits for the disk.
local function append(self, key, value, options, since)
  local writer = self.writer
  local yields = writer ~= self.topic and type(options) == "table" and options.sync == true
  if self.log ~= core or (yields and not since) then
    local offset, p, code = writer:append(key, value, options)
    return offset, p, not offset and code or nil
  end
  if not yields then return table_append(self.topic, key, value, options, since, self.map) end
  self.scheduler.check_can_wait "put{sync=true}"
  local offset, p, why = table_append(self.topic, key, value, copy_with(options, "sync"), since)
  if not offset then return offset, p, why end
  local durable, message, code = writer:flush(p)
  if durable then return offset, p end
  return self.scheduler.undurable(offset, message, code)
end

-- Raises usage errors at the caller of the method, which has made a tail call to `write`.
local function checked(method, ok, result, ...)
  if ok then return result, ... end
  if type(result) ~= "string" then error(result, 0) end
  error((result:gsub("^%S+%.lua:%d+: ", "")
    :gsub("; there are partition,", "; there are if_offset, partition,")
    :gsub("^bad argument #%d+ to '[^']*'", "bad argument to '" .. method .. "'")), 3)
end

-- Readers of committed records stop where an open transaction begins.
local function read_past(self, p, offset)
  local changes, message, code = self.read_on(self, p)
  if not changes then return nil, message, code end
  if self.closed or self:offset(p) > offset then return true end
  return nil, ("an open transaction begins at offset %.0f"):format(self:offset(p)), "busy"
end

local function catch_up(self, key, value, offset, p, result, log_start)
  if not offset then return nil, p, result end
  if result and self.apply_own(self, key, value, offset, p, result, log_start) then
    return offset, p
  end
  local done, message, code = read_past(self, p, offset)
  if done then return offset, p end
  local text = "offset %.0f was appended, but the table could not catch up to it: %s"
  return nil, text:format(offset, message), code
end

local function describe(offset) return offset and ("at offset %.0f"):format(offset) or "absent" end

--- Returns the offset from which the log must have no record of the key, or nil, message, code.
local function check_condition(self, key, p, expected)
  local log_end, message, code = self.topic:latest(p)
  local done
  if log_end then done, message, code = self.read_on(self) end
  if not done then return nil, message, code end
  local since = self:offset(p) -- It comes first, because a shared table can advance at any time.
  if since < log_end then
    return nil, ("an open transaction begins at offset %.0f"):format(since), "busy"
  end
  local found = self.offset_of(self, key) or false
  if found == expected then return since end
  return nil, ("key %s is %s, not %s"):format(shown_key(key), describe(found),
    describe(expected)), "conflict"
end

local function write_if(self, method, key, value, options)
  local expected = check.position(options.if_offset)
  if expected ~= false and not (check.whole(expected) and expected >= 0) then
    error(("bad argument to '%s' (if_offset: an offset or false expected, got %s)"):format(
      method, check.shown(expected)), 2)
  end
  if self.log ~= core then
    return nil, "if_offset: a Kafka cluster has no conditional append", "unsupported"
  end
  local p, message, code = check.position(options.partition), nil, nil
  if p == nil then p, message, code = core.partition_of(self.topic, key) end
  if p == nil then return nil, message, code end
  checked(method, pcall(self.topic.latest, self.topic, p)) -- Rejects an invalid partition.
  options = copy_with(options, "if_offset")
  options.partition = p
  for _ = 1, TRIES do
    local since, why, its_code = check_condition(self, key, p, expected)
    if not since then return nil, why, its_code end
    local offset, where, result, start =
      checked(method, pcall(append, self, key, value, options, since))
    if offset ~= false then return catch_up(self, key, value, offset, where, result, start) end
  end
  return nil, "key " .. shown_key(key) .. " keeps being changed by other writers", "conflict"
end

---@param self table
---@param method "put"|"delete"
---@param key string
---@param value any nil to delete
---@param options? sediment.put_options
---@return integer? offset
---@return integer|string|nil partition or the message
---@return string? code
return function(self, method, key, value, options)
  local message, code = self.before_write(self, key)
  if message then return nil, message, code end
  if self.encode and method == "put" then
    local ok, text = pcall(self.encode, value)
    if not ok then error("bad argument #2 to 'put' (value: " .. check.bare(text) .. ")", 2) end
    value = text
  end
  if options == nil and type(value) == "string" and self.log == core then
    return catch_up(self, key, value, table_append(self.topic, key, value, nil, nil, self.map))
  end
  if type(options) == "table" and options.if_offset ~= nil then
    return write_if(self, method, key, value, options)
  end
  return catch_up(self, key, value, checked(method, pcall(append, self, key, value, options)))
end
