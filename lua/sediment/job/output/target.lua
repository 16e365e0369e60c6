-- A topic that an exactly-once job uses, and whether it would accept a record. An accepted record
-- costs no request: a cluster is asked again only before one is rejected.
local bypass = require "sediment.base.bypass"
local check = require "sediment.base.check"
local record_size = require "sediment.topic.record_size"
local usage = require "sediment.base.usage"

local BATCH_FRAMING, DEADLINE_BYTES, NUMBER_BYTES = 100, 40, 24

---@class sediment.job.target
---@field store sediment.store
---@field is_local boolean
---@field now fun(): integer
---@field topic sediment.topic
---@field name string
---@field max_bytes number of key, value and headers
---@field safe_bytes number a record of this size fits, even if compression expands it
---@field is_compacted boolean
---@field max_age number of a timestamp, in milliseconds
---@field max_lead number
---@field retention number how long a record is kept after the timestamp that it is given
---@field has_expired? boolean the script has written an older one
---@field count? integer of partitions
---@field is_count_old? boolean
---@field has_table? boolean the script has opened one, so the next two are kept
---@field versions table<string, sediment.job.version> the uncommitted writes
---@field touched string[] each key whose entry there has changed, in order
---@field listed table<string, integer> where that list last got each key for a write
---@field reads table<table, sediment.job.table_condition> by table, since the last commit
---@field has_expiry? boolean maintenance writes tombstones for its keys
---@field noted integer no view has read that list beyond this index
---@field has_skew? boolean another writer has changed what a transaction has only read
---@field has_windows? boolean
---@field is_implied_input boolean the job reads it only because the script has no `from`
---@field has_vague_condition? boolean an `if_offset` may have meant an earlier uncommitted write
---@field writer? table a table that the commit in flight writes through
---@field updated? table that of the last commit, which shows it
---@field is_written? boolean a commit of this run may need its tables
---@field has_output? boolean the script has written to it in this run, even if muted
---@field has_hook_write? boolean `on_tick` or `on_done` has written to it in this run
---@field has_other_write? boolean another function has
---@field is_read? boolean the script has read it in this run
local Target = { DEADLINE_BYTES = DEADLINE_BYTES }
Target.__index = Target

---@param store sediment.store
---@param name string
---@param now fun(): integer
---@param is_local boolean
---@return sediment.job.target
function Target.new(store, name, now, is_local)
  return setmetatable({
    store = store, name = name, now = now, is_local = is_local, versions = {}, touched = {},
    noted = 0, listed = {}, reads = {}, has_expiry = false,
  }, Target)
end

function Target:configure()
  local config = self.topic:config() or {}
  local function number(name) return tonumber(config[name]) or math.huge end
  self.max_bytes = math.min(number "max.message.bytes", number "segment.bytes") - BATCH_FRAMING
  self.safe_bytes, self.count = self.max_bytes * 0.75 - BATCH_FRAMING, nil
  self.is_compacted = tostring(config["cleanup.policy"]):find "compact" ~= nil
  if self.is_local and config["key.expiry"] == true then self.has_expiry = true end
  self.max_age, self.max_lead, self.retention = math.huge, math.huge, math.huge
  if config["message.timestamp.type"] == "LogAppendTime" then return end
  local function limit(side)
    return math.min(number("message.timestamp." .. side .. ".max.ms"),
      number "message.timestamp.difference.max.ms") -- Before Kafka 4.
  end
  self.max_age, self.max_lead = limit "before", limit "after"
  local expires = tostring(config["cleanup.policy"]):find "delete" and number "retention.ms" >= 0
  if expires then self.retention = number "retention.ms" end
end

--- After a commit, or when its writes are discarded.
function Target:clear()
  if self.touched[1] then self.versions, self.touched, self.updated = {}, {}, self.writer end
  self.writer, self.is_count_old, self.noted, self.listed = nil, true, 0, {}
  self.reads = {}
end

--- Tells the views that the key's uncommitted value has changed.
---@param key string
function Target:touch(key)
  if (self.listed[key] or 0) > self.noted then return end -- No view has read its last entry.
  local index = #self.touched + 1
  self.touched[index], self.listed[key] = key, index
end

--- For choosing a key's partition. A cluster is asked once per commit.
---@return integer?, string?, string?
function Target:partitions()
  if self.count and not (self.is_local or self.is_count_old) then return self.count end
  local count, message, code = self.topic:partitions()
  self.count, self.is_count_old = count, false
  return count, message, code
end

---@param timestamp integer
---@return boolean
function Target:accepts_time(timestamp)
  local lead = timestamp - self.now()
  if timestamp == -1 then return true end
  return lead <= self.max_lead and -lead <= self.max_age
end

--- Call it with the timestamp that a write was given.
---@param timestamp any
function Target:note_time(timestamp)
  if type(timestamp) ~= "number" or timestamp < 0 or self.retention == math.huge then return end
  self.has_expired = self.has_expired or self.now() - timestamp > self.retention
end

-- Of a key, a value or a header's value.
local function size_of(item)
  if type(item) == "string" then return #item end
  return item and NUMBER_BYTES or 0
end

-- Headers are a list of pairs, or a map from each name to a value or to a list of values.
local function headers_size(item)
  if type(item) ~= "table" then return size_of(item) end
  local size = 0
  for name, value in pairs(item) do
    local repeats = type(value) == "table" and #value or 1
    if type(name) == "string" then size = size + #name * repeats end
    size = size + 5 + headers_size(value)
  end
  return size
end

local function options_size(options)
  local size = headers_size(options.headers)
  if options.ttl then size = size + DEADLINE_BYTES end
  if options.delay then size = size + DEADLINE_BYTES end -- Its header is no larger.
  return size
end

-- Lets a transaction check the record, and abandons it.
local function try(self, method, key, value, options)
  local function probe(tx)
    tx:append(self.topic, key, value, options)
    tx:abort()
  end
  local ok, raised, message, code = bypass.allow(pcall, self.store.transaction, self.store, probe)
  if ok then return code == "aborted", message, code end
  local problem = tostring(raised):match "bad argument [#%d ]*to 'append' %((.*)%)$"
  if not problem then error(raised, 0) end
  usage.reject(method, nil, problem)
end

-- What a broker checks only when the record is sent. Returns a message and a code, or nil.
local function rejection(self, key, size, options)
  local timestamp = options and tonumber(options.timestamp)
  local p = options and tonumber(options.partition)
  if size > self.max_bytes then
    local text = "a record of %d bytes exceeds max.message.bytes of topic '%s'"
    return text:format(size + record_size(), self.name), "too_large"
  elseif key == nil and self.is_compacted then
    return ("topic '%s' is compacted, so a record needs a key"):format(self.name), "invalid_record"
  elseif timestamp and not self:accepts_time(timestamp) then
    local text = "timestamp %.0f is outside message.timestamp.%s.max.ms of topic '%s'"
    return text:format(timestamp, timestamp > self.now() and "after" or "before", self.name),
      "invalid_timestamp"
  end
  local count = p and (self.count or self:partitions())
  if count and p >= count then
    return ("topic '%s' has no partition %.0f"):format(self.name, p), "unknown_partition"
  end
end

--- Returns the size of a record that is certainly valid, with a deadline or without.
---@param key any
---@param value any
---@return integer?
function Target:plain_size(key, value)
  local size = type(key) == "string" and #key or key == nil and not self.is_compacted and 0
  if not size then return nil end
  if type(value) == "string" then
    size = size + #value
  elseif value == nil or check.whole(value) then
    size = size + size_of(value)
  else
    return nil
  end
  if size <= self.safe_bytes then return size end
end

--- Raises a usage error, or returns the record's size or nil, message, code.
---@param method string
---@param key any
---@param value any
---@param options any
---@return integer?, string?, string?
function Target:check(method, key, value, options)
  local size = options == nil and self:plain_size(key, value)
  if size then return size end
  local done, message, code = try(self, method, key, value, options)
  if not done then return nil, message, code end
  size = size_of(key) + size_of(value)
  if options then size = size + options_size(options) end
  if self.is_local or not rejection(self, key, size, options) then return size end
  self:configure()
  message, code = rejection(self, key, size, options)
  if message then return nil, message, code end
  return size
end

return Target
