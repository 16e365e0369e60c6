-- Notices a key of an exported log whose last record in the input is not the one that wins in a
-- table. Only a key with records in several partitions can be one.
local check = require "sediment.base.check"
local Spill = require "sediment.command.keys.spill"
local errors = require "sediment.base.errors"
local versions = require "sediment.table.rules.versions"

local SPILL_RECORDS = 2 ^ 20 -- The input's size is unknown. This one needs about 1 MB of buffers.
local REMEDY = "to get the latest values, load the output of `sediment dump --json` into an empty "
  .. "topic"
local MOVED = "the key %s has records in several partitions of the input, and an older one came "
  .. "last, so it wins in tables and compaction; " .. REMEDY
local UNCHECKED = "cannot check whether each key of the input ends with its latest value: %s"

---@class sediment.moved_keys
---@field private spill? sediment.spill its offsets are the positions in the input
---@field private count integer
---@field private partition? integer of the first record
---@field private has_several? boolean
---@field private failure? string of the temporary file
local MovedKeys = {}
MovedKeys.__index = MovedKeys

---@return sediment.moved_keys
function MovedKeys.new() return setmetatable({ count = 0 }, MovedKeys) end

local function record(self, p, key, value, timestamp)
  self.spill, self.count = self.spill or Spill.new(SPILL_RECORDS), self.count + 1
  self.spill:add(p, self.count, key, value, timestamp)
end

---@param p integer
---@param key string
---@param value? string
---@param timestamp integer
function MovedKeys:add(p, key, value, timestamp)
  self.partition = self.partition or p
  self.has_several = self.has_several or p ~= self.partition
  if self.failure then return end
  self.failure = select(2, errors.catch(record, self, p, key, value, timestamp))
end

local function find_stale(spill)
  local stale
  spill:drain(function(key, list)
    local last, winner = list[1], versions.winner(list) --[[@as table]]
    for _, version in ipairs(list) do
      if version.offset > last.offset then last = version end
    end
    -- A store repeats a tombstone in the key's earlier partitions, and either copy may come last.
    local is_stale = last ~= winner and (last.value or winner.value)
    if is_stale and not (stale and stale < key) then stale = key end
  end)
  return stale
end

--- Call it once, after the last record.
---@return string?
function MovedKeys:warning()
  if not self.has_several then return nil end
  local key, failure = nil, self.failure
  if not failure then key, failure = errors.catch(find_stale, self.spill) end
  if failure then return UNCHECKED:format(failure) end
  return key and MOVED:format(check.shown(key))
end

return MovedKeys
