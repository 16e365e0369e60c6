-- A view of a shared table for a process that cannot write its file: the file, plus in private
-- memory the records that no writer has applied to it yet. Without a usable file, that is all.
--
-- It has the read methods of a map (csrc/lua/table), and like them returns false if it must be
-- rebuilt.
local SortedKeys = require "sediment.table.shared.sorted_keys"
local versions = require "sediment.table.rules.versions"

local Overlay = {}
Overlay.__index = Overlay

local NONE = {}
local COUNT_TRIES = 10

---@param base table|false the map
---@param count integer the topic's partitions
---@param ordered boolean
---@return table
function Overlay.new(base, count, ordered)
  return setmetatable({
    base = base,
    keeps_tombstones = base ~= false or count > 1,
    records = {}, -- key -> its versions
    live = 0, -- the keys whose winner among those is a value
    sorted = ordered and SortedKeys.new(), -- the keys that have a value among those
    removals = 0, -- from `sorted`
    partitions = {}, -- partition -> sediment.table.progress, with `purge_floor`
    reading = {}, -- the same, with the records in `pending`
    pending = false, -- partition -> key -> version; false until it is first published
    cut = false, rounds = 0, published_round = 0, -- follower.lua
    key_removals = 0, -- of the topic, when the overlay was begun
    build = false, topic_id = nil, -- of the file, and of the log; the id is false if there is none
  }, Overlay)
end

local function is_cleaned_up(self, version)
  local own = self.partitions[version.partition]
  return own ~= nil and versions.is_cleaned_up(version, own.start, own.purge_floor)
end

local function is_in_base(self, version)
  if not self.base then return false end
  return (self.base:position(version.partition) or 0) > version.offset
end

local function one_if(condition) return condition and 1 or 0 end

local function count_of(list) return one_if(list[1] and versions.winner(list).value) end

local function has_value(list)
  for _, version in ipairs(list) do
    if version.value then return true end
  end
  return false
end

---@param key string
---@param p integer
---@param version? sediment.table.version
function Overlay:set(key, p, version)
  local is_tombstone = version and not version.value
  if is_tombstone and not self.keeps_tombstones then version = nil end
  local old = self.records[key] or NONE
  local new = versions.replace(old, p, version)
  self.records[key], self.live = new[1] and new, self.live + count_of(new) - count_of(old)
  if not self.sorted or has_value(old) == has_value(new) then return end
  if has_value(new) then return self.sorted:add(key) end
  self.sorted:remove(key)
  self.removals = self.removals + 1
end

--- Adds a record, which readers see after the next `publish`.
---@param key string
---@param version sediment.table.version
function Overlay:add(key, version)
  local p, pending = version.partition, self.pending
  if not pending then return self:set(key, p, version) end
  pending[p] = pending[p] or {}
  local is_needed = version.value or self.keeps_tombstones or self.records[key]
  pending[p][key] = is_needed and version or nil
end

function Overlay:publish()
  self.pending = self.pending or {}
  for p, added in pairs(self.pending) do
    for key, version in pairs(added) do self:set(key, p, version) end
    self.pending[p] = nil
  end
  for p, progress in pairs(self.reading) do
    local own = self.partitions[p] or {}
    for name, value in pairs(progress) do own[name] = value end
    self.partitions[p] = own
  end
  if self.stale then self:prune() end
  self.stale = false
end

--- Drops the records that were cleaned up or are in the file. A tombstone is needed until
--- then, because the file may have an older value from its partition.
function Overlay:prune()
  for key, list in pairs(self.records) do
    for _, version in ipairs(list) do
      local may_hide_value = self.base and not version.value
      local is_obsolete = is_cleaned_up(self, version) and not may_hide_value
      if is_obsolete or is_in_base(self, version) then
        self:set(key, version.partition, nil)
      end
    end
  end
  if not next(self.records) then self.records = {} end
end

-- The file is read after the check, so that it has whatever the check has left out.
local function merged(self, key)
  local list = {}
  for _, version in ipairs(self.records[key] or NONE) do
    if not is_in_base(self, version) then list[#list + 1] = version end
  end
  if not self.base then return list end
  local shared = self.base:versions(key)
  for _, version in ipairs(list) do
    local p, timestamp = version.partition, version.timestamp
    if version.value and self.base:may_have_forgotten(key, p, timestamp) then
      self.is_unusable = true
    end
  end
  if not shared or self.is_unusable then return false end
  for _, version in ipairs(shared) do
    local own = versions.find(list, version.partition)
    if not own or own.offset < version.offset then
      list = versions.replace(list, version.partition, version)
    end
  end
  return list
end

---@param key string
---@return sediment.table.version[]|false
function Overlay:versions(key)
  local all, list = merged(self, key), {}
  if not all then return false end
  for _, version in ipairs(all) do
    if not is_cleaned_up(self, version) then list[#list + 1] = version end
  end
  return list
end

---@param key string
---@return integer|false|nil partition
---@return boolean? is_extended
function Overlay:locate(key)
  local list = self:versions(key)
  if not list then return false, false end
  return (versions.winner(list) or NONE).partition, list[2] ~= nil
end

---@param key string
---@return string|false|nil value
---@return integer? offset, integer? timestamp, integer? partition, integer? deadline
function Overlay:entry(key)
  if self.base and not self.records[key] then
    local value, offset, timestamp, p, deadline = self.base:entry(key)
    local own = self.partitions[p]
    if value and not (own and offset < own.start) then
      return value, offset, timestamp, p, deadline
    end
    if value == nil and not self.base:locate(key) then return nil end
  end
  local list = self:versions(key)
  if not list then return false end
  local winner = versions.winner(list)
  if not (winner and winner.value) then return nil end
  return winner.value --[[@as string]], winner.offset, winner.timestamp, winner.partition,
    winner.deadline
end

local function count_by_scan(self)
  local count, keys, from = 0, {}, 0 ---@type integer, string[], integer|false|nil
  for key in pairs(self.records) do count = count + one_if(self:entry(key)) end
  while from do
    local found
    from, found = self.base:keys(from, "", keys)
    if from == false then return false end -- The file is unusable.
    for i = 1, found do
      if not self.records[keys[i]] and self:entry(keys[i]) then count = count + 1 end
    end
  end
  if self.is_unusable then return false end
  return count
end

-- Whether the file still counts keys that the overlay knows to be removed from the log.
local function has_cleaned_up_keys(self, has_versions)
  for p, own in pairs(self.partitions) do
    local _, _, start, _, _, _, floor = self.base:position(p)
    if not start then return true end
    if start >= 0 then
      if start < own.start then return true end
      if has_versions and floor < own.purge_floor then return true end
    end
  end
  return false
end

-- Returns the keys, the file's size, and whether no writer has published anything meanwhile.
local function count_once(self)
  local count, bytes, _, is_expiring, extended, sequence = self.base:count()
  if not count then return false, nil, true end
  if is_expiring or has_cleaned_up_keys(self, extended > 0) then
    count = count_by_scan(self)
  elseif not next(self.records) then
    return count, bytes, true
  else
    for key in pairs(self.records) do
      count = count + one_if(self:entry(key)) - one_if(self.base:entry(key))
    end
  end
  return count, bytes, select(6, self.base:count()) == sequence
end

---@return integer|false keys
---@return integer? file_bytes
function Overlay:count()
  if not self.base then return self.live, 0 end
  local count, bytes, is_exact
  for _ = 1, COUNT_TRIES do
    count, bytes, is_exact = count_once(self)
    if is_exact then return not self.is_unusable and count, bytes end
    self:prune() -- Once the file has all of the records, there is nothing left to add up.
  end
  return count_by_scan(self), bytes
end

---@param p integer
---@return integer position, integer checked, integer start
function Overlay:position(p)
  local own = self.partitions[p]
  if not own then return 0, 0, -1 end
  return own.position, own.checked, own.start
end

return Overlay
