-- Changes the keys of an in-memory table.
--
-- `values` and `origins` hold the entries. A key with several versions, or with a tombstone
-- to remember, also has a list in `versions`, without the values. If its winner may have changed
-- to one of those, the key is in `unsettled` until the end of the update reads that from the log.
--
-- Callbacks may raise or yield. They therefore run before anything changes, except on_change,
-- which runs after everything has.
local core = require "sediment.core"
local expiry = require "sediment.table.rules.expiry"
local lending = require "sediment.table.memory.invalidation"
local lookahead = require "sediment.table.memory.lookahead"
local origins = require "sediment.table.memory.origins"
local partitioner = require "sediment.topic.partitioner"
local published = require "sediment.table.memory.published"
local table_index = require "sediment.table.memory.index"
local table_snapshot = require "sediment.table.memory.snapshot"
local turn = require "sediment.table.update.lock"
local versions = require "sediment.table.rules.versions"

local contents = {}

local NONE = {}

local function visible(self, key)
  local value = self.values[key]
  if value == nil and self.saved then return table_snapshot.recall(self, key) end
  return value
end

---@param self table
---@param key string
---@return integer? partition of the winning version
---@return boolean? is_extended whether the key has a list of versions
function contents.locate(self, key)
  local list = self.versions[key]
  if list then return (versions.winner(list) or NONE).partition, true end
  if visible(self, key) == nil then return nil end
  return (select(3, origins.get(self.origins, self.values, key))), false
end

---@param self table
---@param key string
---@return sediment.table.version[]
function contents.versions(self, key)
  if self.versions[key] then return self.versions[key] end
  if visible(self, key) == nil then return NONE end
  local offset, timestamp, p = origins.get(self.origins, self.values, key)
  return { { partition = p, offset = offset, timestamp = timestamp, value = true } }
end

local function home_of(self, key)
  local home = self.home
  return home and partitioner.partition(home.partitioner, key, home.partitions)
end

--- The partition of a forgotten tombstone that may beat a value in partition `p`, if any.
---@param self table
---@param key string
---@param p integer
---@param timestamp integer
---@return integer?
function contents.forgotten_in(self, key, p, timestamp)
  local home = timestamp < self.forgotten_ms and home_of(self, key)
  return home ~= p and home or nil
end

local function prepare(self, key, text, p, offset)
  local value = text
  lending.try_restore(self, key)
  if text ~= nil and self.decode then value = self.decode(text, key, p, offset) end
  if self.indexes then table_index.look(self.indexes, key, value) end
  return value
end

-- Returns the old value. Call `prepare` first.
local function show(self, key, value, text, p, offset, timestamp, deadline)
  local values = self.values
  local old = values[key]
  if old == nil and self.saved then old = table_snapshot.recall(self, key) end
  if self.before then published.save(self, key, old) end
  if self.indexes then table_index.move(self.indexes, key) end
  if value ~= nil then origins.set(self.origins, key, p, offset, timestamp, deadline) end
  -- On LuaJIT, even assigning nil can rehash a table that a loop is iterating over.
  if value ~= nil or old ~= nil then values[key] = value end
  if value == nil then origins.remove(self.origins, key) end
  if old == nil and value ~= nil then self.live, self.added = self.live + 1, self.added + 1 end
  if old ~= nil and value == nil then self.live = self.live - 1 end
  if self.lent[key] then self.lent[key] = nil end
  if self.texts then self.texts[key] = type(value) == "table" and text or nil end
  self.unsaved = true
  return old
end

local function notify(self, key, value, old, is_expiry)
  if self.queues then
    for queue in pairs(self.queues) do queue:push(key, value, is_expiry) end
  end
  if self.on_change then self.on_change(key, value, old) end
end

local function had_expired(self, key, timestamp, deadline)
  return visible(self, key) ~= nil
    and expiry.precedes(self, self.origins.deadlines[key], timestamp, deadline)
end

-- Removes a value that had expired before the record that replaces it. This is a change of its own,
-- so that the record is applied again if on_change raises an error.
local function remove_expired(job, key, timestamp, deadline)
  local self = job.state
  if not had_expired(self, key, timestamp, deadline) then return end
  prepare(self, key, nil)
  if not job.is_over then notify(self, key, nil, show(self, key, nil), true) end
end

local function set_versions(self, key, list, version)
  if version and not version.value then
    local p = version.partition
    self.kept_since[p] = self.kept_since[p] or core.monotonic_ms()
  end
  self.versions[key], self.unsaved = list, true
end

-- Shows a version that is already known, or removes the key.
local function change(job, key, text, version, deadline)
  local self = job.state
  if self.pace then turn.pace(job, 0) end
  if job.is_over then return end
  if text and (self.on_change or self.queues) then
    remove_expired(job, key, version.timestamp, deadline)
    if job.is_over then return end
  end
  local p, offset = version.partition, version.offset
  local value = prepare(self, key, text, p, offset)
  if job.is_over then return end
  local old = show(self, key, value, text, p, offset, version.timestamp, deadline)
  self.unsettled[key] = nil
  if value == old then return end
  self.changes = self.changes + 1
  notify(self, key, value, old)
end

--- Removes a key's version in one partition.
---@param job table
---@param key string
---@param p integer
function contents.drop(job, key, p)
  local self = job.state
  local list = self.versions[key]
  if not list then return change(job, key, nil, NONE) end
  self.unsettled[key] = true
  set_versions(self, key, versions.replace(list, p, nil))
end

local function list_with(self, key, version)
  local p = version.partition
  local is_expired = versions.is_expired(version, 0, self.floors[p] or -1)
  return versions.replace(contents.versions(self, key), p, not is_expired and version or nil)
end

local function advance(self, p, offset)
  if offset < (self.positions[p] or 0) then return end -- A rebuild reads it again.
  self.positions[p], self.changes = offset + 1, self.changes + 1
end

local function hide(self, key, version, list)
  self.unsettled[key] = true
  set_versions(self, key, list or list_with(self, key, version), version)
  advance(self, version.partition, version.offset)
  return true
end

local function version_of(p, text, offset, timestamp)
  return { partition = p, offset = offset, timestamp = timestamp, value = text ~= nil }
end

-- A value that cannot be decoded stops the table, unless something later replaces it.
local function pass_over(job, key, version, failure)
  if lookahead.is_replaced(job, key, version) then
    return job.is_over or hide(job.state, key, version)
  end
  job.state.malformed = job.state.encode and failure
  error(failure, 0)
end

--- Applies a record. Returns false, and changes nothing, if a tombstone that the table has
--- forgotten may beat it.
---@param job table
---@param p integer
---@param key string
---@param text? string
---@param offset integer
---@param timestamp integer
---@param deadline? integer
---@return boolean
function contents.apply(job, p, key, text, offset, timestamp, deadline)
  local self = job.state
  local is_spread = self.partitions > 1
  if is_spread and text and contents.forgotten_in(self, key, p, timestamp) then return false end
  local version, list
  if self.versions[key] or is_spread and (contents.locate(self, key) or p) ~= p then
    version = version_of(p, text, offset, timestamp)
    list = list_with(self, key, version)
    if versions.winner(list) ~= version then return hide(self, key, version, list) end
  end
  local is_expiry
  if self.on_change or self.queues then
    if text then remove_expired(job, key, timestamp, deadline) end
    if job.is_over then return true end
    is_expiry = not text and had_expired(self, key, timestamp)
  end
  local ok, value = true, text
  if self.decode or self.indexes then ok, value = pcall(prepare, self, key, text, p, offset) end
  if job.is_over then return true end
  if not ok then return pass_over(job, key, version_of(p, text, offset, timestamp), value) end
  if value == nil and not list then
    if is_spread and home_of(self, key) ~= p or not self.home then
      version = version_of(p, text, offset, timestamp)
      list = list_with(self, key, version)
    else -- A value that decodes to nil would also win a tie.
      self.forgotten_ms = math.max(self.forgotten_ms, text and timestamp + 1 or timestamp)
    end
  end
  local old = show(self, key, value, text, p, offset, timestamp, deadline)
  if list then
    set_versions(self, key, (list[2] or list[1] and value == nil) and list or nil, version)
    self.unsettled[key] = nil
  end
  advance(self, p, offset)
  local is_observed = self.on_change or self.queues
  if is_observed and value ~= old then notify(self, key, value, old, is_expiry) end
  return true
end

--- The same for a record below the position, which a rebuild reads again.
---@param job table
---@param p integer
---@param key string
---@param text? string
---@param offset integer
---@param timestamp integer
---@param deadline? integer
---@return boolean
function contents.recover(job, p, key, text, offset, timestamp, deadline)
  local self = job.state
  local known = versions.find(contents.versions(self, key), p)
  if known and known.offset == origins.UNKNOWN and text and not self.versions[key] then
    origins.set(self.origins, key, p, offset, timestamp, deadline)
    return true
  end
  if known and known.offset == offset then
    if self.has_lossy_values and text and contents.locate(self, key) == p then
      self.values[key], self.texts[key] = self.decode(text, key, p, offset), text
    end
    if not known.value then set_versions(self, key, self.versions[key], known) end
    return true
  end
  return contents.apply(job, p, key, text, offset, timestamp, deadline)
end

local function settle(job, key)
  local self = job.state
  local list = self.versions[key] or NONE
  local winner = versions.winner(list) or NONE
  local is_shown, text, deadline = visible(self, key) ~= nil, nil, nil
  if is_shown and winner.value then
    local offset, _, p = origins.get(self.origins, self.values, key)
    if offset == winner.offset and p == winner.partition then self.unsettled[key] = nil end
  end
  if self.unsettled[key] and winner.value then
    local headers, code
    text, headers, code = lookahead.fetch(self, key, winner.partition, winner.offset)
    if not text then return text, code and headers, code end
    deadline = headers and core.deadline(headers)
  end
  if self.unsettled[key] then change(job, key, text, winner, deadline) end
  local is_plain = not list[1] or (not list[2] and self.values[key] ~= nil)
  if is_plain and not job.is_over then self.versions[key] = nil end
  return true
end

--- Shows the winner of each unsettled key. Returns false if the log has changed meanwhile.
---@param job table
---@return boolean?, string?, string?
function contents.settle(job)
  for key in pairs(job.state.unsettled) do
    local done, message, code = settle(job, key)
    if not done or job.is_over then return done, message, code end
  end
  job.state.unsettled = {}
  return true
end

return contents
