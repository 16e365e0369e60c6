-- Keeps the large values of windows decoded between two commits, so that the cost of an `add` does
-- not grow with its value.
--
-- Results must be those of encoding the value after each fold. A fold edits its value in place, so
-- a failed one is undone by repeating the earlier folds. The cache checks that they do the same
-- again, and that a value reads back unchanged. If not, the run begins again without the cache.
local errors = require "sediment.base.errors"
local record_edits = require "sediment.job.window.record_edits"
local size_limits = require "sediment.job.output.size_limits"

local LARGE_BYTES = 512 -- A smaller value is cheap to encode, which finds a bad one at once.
local FOLD_BYTES = 256 -- what a saved fold counts for, besides the strings of its record
local BACKOFF = 8

---@class sediment.window.saved_fold
---@field fold function
---@field record table
---@field snapshot any[] of the record, with `length`
---@field length integer
---@field index integer of the input record

---@class sediment.window.cached_value
---@field contents sediment.window.contents
---@field key string
---@field version? sediment.job.version the key's last write; a later one replaces this value
---@field text string the value before `folds`
---@field folds sediment.window.saved_fold[]
---@field value any
---@field loaded_at integer the index of the input record
---@field is_folding boolean it stays so if the last fold has raised

---@class sediment.window.value_cache
---@field outbox sediment.job.outbox
---@field set sediment.window.set
---@field entries sediment.window.cached_value[]
---@field bytes integer
---@field index integer counts the input records
---@field has_diverged boolean nothing may be committed
---@field pause number for how many commits the cache is off
---@field next_pause number
local Cache = {}
Cache.__index = Cache

---@param set sediment.window.set
---@return sediment.window.value_cache
function Cache.new(set)
  return setmetatable({
    set = set, outbox = set.outbox, entries = {}, bytes = 0, index = 0, has_diverged = false,
    pause = 0, next_pause = 2.0,
  }, Cache)
end

-- ---- comparing ----

local function has_metamethods(t)
  local meta = getmetatable(t)
  if type(meta) ~= "table" then return meta ~= nil end
  for name in next, meta do
    if tostring(name):sub(1, 2) == "__" then return true end
  end
  return false
end

--- Whether two values are equal, and no table of the first can change through another reference.
---@param a any
---@param b any
---@param may_use table<table, boolean> true for a table that may occur more than once
---@return boolean
local function is_same(a, b, may_use)
  if type(a) ~= "table" or type(b) ~= "table" then return rawequal(a, b) or a ~= a and b ~= b end
  if may_use[a] == false or has_metamethods(a) then return false end
  may_use[a] = may_use[a] or false
  local count = 0
  for key, item in next, a do
    local other = rawget(b, key)
    local is_equal = item == other and type(item) ~= "table"
    if not is_equal and not is_same(item, other, may_use) then return false end
    count = count + 1
  end
  for _ in next, b do count = count - 1 end
  return count == 0
end

-- A value may keep parts of its records, as long as nothing has changed those.
local function note_records(entry, may_use)
  for _, saved in ipairs(entry.folds) do
    record_edits.note_tables(saved.snapshot, saved.length, may_use)
  end
  return may_use
end

local function decode(entry, text) return entry.contents.decode(text, entry.key, -1, -1) end

local function encode(entry, value, may_use)
  local text = entry.contents.encode(value)
  local copy = decode(entry, text)
  assert(is_same(value, copy, may_use), "the value does not read back unchanged")
  return text, copy
end

-- Returns the first result of `f`. Without the cache, the failure recurs at its own record.
local function verified(self, f, ...)
  local ok, result = pcall(f, ...)
  if ok then return result end
  self.has_diverged, self.set.is_due = true, true
end

-- ---- undoing ----

local function repeat_folds(entry, count)
  local folds, value = entry.folds, decode(entry, entry.text)
  for i = 1, count do
    assert(record_edits.is_unchanged(folds[i].snapshot, folds[i].length), "the record has changed")
    value = folds[i].fold(value, folds[i].record)
  end
  local text, copy = encode(entry, value, note_records(entry, {}))
  for i = count + 1, #folds do
    local ok, result = pcall(folds[i].fold, value, folds[i].record)
    if ok and result ~= nil then value = result end
  end
  assert(is_same(entry.value, value, note_records(entry, {})), "the folds are not repeatable")
  entry.value = copy
  return text
end

-- Takes back all but the first `count` folds.
local function undo(self, entry, count)
  local outbox, folds = self.outbox, entry.folds
  outbox.is_sending = true -- This rejects the writes of a fold.
  local text = verified(self, repeat_folds, entry, count)
  outbox.is_sending, entry.is_folding = false, false
  for i = #folds, count + 1, -1 do folds[i] = nil end
  local may_undo_more = folds[count] and folds[count].index == self.index
  if text and not may_undo_more then entry.text, entry.folds = text, {} end
end

local function undo_failed_fold(self, entry)
  if entry.is_folding then undo(self, entry, #entry.folds - 1) end
end

--- Takes back the folds of the current input record.
function Cache:undo_record()
  local entries = self.entries
  while entries[1] and entries[#entries].loaded_at == self.index do
    local entry = table.remove(entries)
    entry.contents.cached[entry.key] = nil
  end
  for _, entry in ipairs(entries) do
    local folds, count = entry.folds, #entry.folds
    while count > 0 and folds[count].index == self.index do count = count - 1 end
    if count < #folds then undo(self, entry, count) end
  end
end

-- ---- folding ----

local function is_latest(entry)
  return entry.contents.table.target.versions[entry.key] == entry.version
end

local function grow(self, bytes)
  self.bytes = self.bytes + bytes
  if self.bytes >= size_limits.LEAST then self.set.is_due = true end
end

local function load(self, contents, key, text)
  local entry = {
    contents = contents, key = key, version = contents.table.target.versions[key], text = text,
    folds = {}, loaded_at = self.index, is_folding = false,
  }
  entry.value = decode(entry, text)
  contents.cached[key], self.entries[#self.entries + 1] = entry, entry
  grow(self, #text)
  return entry
end

--- Returns a key's entry, or else nil and its encoded value, which the caller then writes itself.
---@param contents sediment.window.contents
---@param key string
---@return sediment.window.cached_value?, string?
function Cache:find(contents, key)
  local entry, outbox = contents.cached[key], self.outbox
  if entry and is_latest(entry) then
    undo_failed_fold(self, entry)
    if outbox.may_edit then return entry end
    return nil, verified(self, encode, entry, entry.value, note_records(entry, {})) or entry.text
  end
  local text = contents.table.view:get(key)
  if not text or #text < LARGE_BYTES or not contents.is_json then return nil, text end
  if entry or self.pause > 0 or outbox.is_muted or not outbox.may_edit then return nil, text end
  return load(self, contents, key, text)
end

--- Call it before a fold of the entry's value, and clear `is_folding` once that has succeeded.
---@param entry sediment.window.cached_value
---@param fold function
---@param record table
---@param snapshot any[]
---@param length integer
function Cache:begin_fold(entry, fold, record, snapshot, length)
  entry.folds[#entry.folds + 1] =
    { fold = fold, record = record, snapshot = snapshot, length = length, index = self.index }
  entry.is_folding, self.outbox.has_new_write = true, true
  grow(self, FOLD_BYTES + record_edits.size(snapshot, length))
end

-- ---- writing ----

local function write(entry, may_use)
  entry.contents:write(entry.key, (encode(entry, entry.value, may_use)))
end

--- Writes the values to the outbox. Call it only between two records.
function Cache:flush()
  if self.entries[1] then
    local may_use = {}
    for _, entry in ipairs(self.entries) do note_records(entry, may_use) end
    for _, entry in ipairs(self.entries) do
      if is_latest(entry) and not self.has_diverged then
        undo_failed_fold(self, entry)
        verified(self, write, entry, may_use)
      end
      entry.contents.cached[entry.key] = nil
      if self.outbox.pace then self.outbox.pace() end
    end
    self.entries, self.bytes = {}, 0
  end
  if self.has_diverged then errors.fail("script", "the windows must fold their records again") end
end

function Cache:note_commit() self.pause = math.max(0, self.pause - 1) end

--- Call it before the run begins again. A script that keeps diverging gets ever longer pauses.
function Cache:discard()
  if self.has_diverged then
    self.pause, self.next_pause = self.next_pause, BACKOFF * self.next_pause
  end
  self.entries, self.bytes, self.has_diverged = {}, 0, false
end

return Cache
