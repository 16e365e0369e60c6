-- Keeps the large values of windows decoded until the next commit, so that an `add` does not decode
-- and encode a whole value. They count toward the outbox's size as if they were written.
local Tracked = require "sediment.job.window.tracked_value"
local escapes = require "sediment.job.window.escapes"
local size_limits = require "sediment.job.output.size_limits"

local LARGE_BYTES = 512 -- A smaller value is cheap to encode.
local HUGE_BYTES = 16384 -- Writing a few such values first would fill a commit.
local FEW_FOLDS, PAUSE_FOLDS = 4, 50 -- Tracking that ends so soon has cost more than it has saved.
local FRAMING = 128 -- more than the outbox adds to a record
local BYTES_PER_REFERENCE = 3 -- Following more references would cost more than encoding.
local GROWTH_MAX = 4 -- Growth is overestimated, so a value is written at this many times its size.

---@class sediment.window.cached_value
---@field contents sediment.window.contents
---@field key string
---@field version? sediment.job.version the key's last write; a later one replaces this value
---@field value sediment.window.tracked_value
---@field bytes integer at least the size of its record
---@field bytes_before? integer the same before the record `used_at`
---@field released integer what `release` has taken from `bytes`
---@field limit number of `bytes`
---@field loaded_at integer with `used_at`, the index of an input record
---@field used_at integer
---@field folds integer how many were accepted
---@field pause integer for how many more the key is not tracked again
---@field is_dirty boolean a fold's result was not accepted, and the fold may have kept the value

---@class sediment.window.value_cache
---@field outbox sediment.job.outbox
---@field entries table<sediment.window.cached_value, true>
---@field bytes integer what they have added to the outbox's size
---@field bytes_before integer the same before the current input record
---@field released integer of all entries, which still take memory
---@field index integer of that record
local Cache = {}
Cache.__index = Cache

---@param outbox sediment.job.outbox
---@return sediment.window.value_cache
function Cache.new(outbox)
  local self = {
    outbox = outbox, entries = {}, bytes = 0, bytes_before = 0, released = 0, index = 0,
  }
  return setmetatable(self, Cache)
end

function Cache:begin_record() self.index, self.bytes_before = self.index + 1, self.bytes end

local function grow(self, bytes)
  self.bytes, self.outbox.bytes = self.bytes + bytes, self.outbox.bytes + bytes
end

local function room(self) return size_limits.USUAL - self.outbox.bytes end

local function remove(self, entry)
  self.entries[entry], entry.contents.cached[entry.key] = nil, nil
  self.released = self.released - entry.released
end

local function last_write(contents, key) return contents.table.target.versions[key] end

local function is_latest(entry) return last_write(entry.contents, entry.key) == entry.version end

local function encode(entry)
  entry.value:restore()
  return entry.contents.encode(entry.value.root)
end

-- Whether the script has opened the windows' topic as a table too, which must show each write.
local function is_read_by_script(self, contents)
  local count = 0
  for _, name in pairs(self.outbox.tables) do
    if name == contents.table.name then count = count + 1 end
  end
  return count > 1
end

-- A value that changes only once in a commit would gain nothing, so most are written first.
local function load(self, contents, key, text)
  local version, bytes = last_write(contents, key), #key + #text + FRAMING
  if not version and #text < HUGE_BYTES then return nil end
  if bytes > room(self) or self.bytes + self.released > size_limits.LEAST then return nil end
  if self.outbox.is_muted or is_read_by_script(self, contents) then return nil end
  local value = Tracked.new(contents.decode(text, key, -1, -1))
  if not value then return nil end
  local entry = {
    contents = contents, key = key, version = version, value = value, bytes = bytes, released = 0,
    limit = math.min(GROWTH_MAX * bytes, contents.table.target.safe_bytes),
    loaded_at = self.index, used_at = self.index, is_dirty = true, folds = 0, pause = PAUSE_FOLDS,
  }
  contents.cached[key], self.entries[entry] = entry, true
  grow(self, entry.bytes)
  return entry
end

local function use(self, entry)
  if entry.used_at ~= self.index then
    entry.value:forget()
    entry.used_at, entry.bytes_before = self.index, entry.bytes
  end
  if entry.is_dirty or not self.outbox.may_edit then return nil, encode(entry) end
  entry.is_dirty = true
  return entry
end

--- Whether it has the key's present value.
---@param contents sediment.window.contents
---@param key string
---@return boolean
function Cache:has(contents, key)
  local entry = contents.cached[key]
  return self.entries[entry] ~= nil and is_latest(entry)
end

--- Returns the entry whose value a fold may edit, or else nil and the key's encoded value.
---@param contents sediment.window.contents
---@param key string
---@return sediment.window.cached_value?, string?
function Cache:find(contents, key)
  local entry = contents.cached[key]
  if entry and is_latest(entry) then return use(self, entry) end
  local text = contents.table.view:get(key)
  if not self.outbox.may_edit then return nil, text end
  if entry then
    entry.pause = entry.pause - 1
    if entry.folds < FEW_FOLDS and entry.pause > 0 then return nil, text end
    if entry.used_at == self.index then return nil, text end -- The record may still fail.
    remove(self, entry)
    grow(self, -entry.bytes)
  end
  if not text or #text < LARGE_BYTES or not contents.is_json then return nil, text end
  return load(self, contents, key, text), text
end

--- Returns false if the caller must encode and write the fold's result itself.
---@param entry sediment.window.cached_value
---@param result any
---@param fold function
---@param record table
---@return boolean
function Cache:accept(entry, result, fold, record)
  if not rawequal(result, entry.value.root) or not is_latest(entry) then return false end
  local budget = entry.bytes / BYTES_PER_REFERENCE
  if escapes(fold, record, entry.value.nodes, budget) then return false end
  local most = math.min(entry.limit - entry.bytes, room(self))
  local bytes = entry.value:accept(entry.contents, most)
  if not bytes then return false end
  entry.bytes, entry.is_dirty, self.outbox.has_new_write = entry.bytes + bytes, false, true
  entry.folds = entry.folds + 1
  grow(self, bytes)
  return true
end

--- Call it after a write has replaced the value, so that the outbox does not count both. The
--- entry remains in case the record fails, and keeps a size so that `flush` removes it.
---@param entry sediment.window.cached_value
function Cache:release(entry)
  local bytes = entry.bytes - FRAMING
  grow(self, -bytes)
  entry.bytes, entry.released = FRAMING, entry.released + bytes
  self.released = self.released + bytes
end

--- Takes back the folds of the current record. Truncating the outbox restores its size.
function Cache:undo_record()
  self.bytes = self.bytes_before
  for entry in pairs(self.entries) do
    if entry.loaded_at == self.index then
      remove(self, entry)
    elseif entry.used_at == self.index then
      entry.value:undo()
      entry.bytes = entry.bytes_before
    end
  end
end

--- Writes the values to the outbox. Call it only between two records.
function Cache:flush()
  if self.bytes == 0 then return end
  grow(self, -self.bytes)
  for entry in pairs(self.entries) do
    if is_latest(entry) then entry.contents:write(entry.key, encode(entry)) end
    remove(self, entry)
    if self.outbox.pace then self.outbox.pace() end
  end
end

--- Call it when the outbox was discarded.
function Cache:discard() self.entries, self.bytes, self.released = {}, 0, 0 end

return Cache
