-- What a mirror remembers of the records that it has read, to recognize their log later.
local core = require "sediment.core"
local reader = require "sediment.copy.reader"

local samples = {}

local KEPT, DIGITS = 3, 8
local MANY, MANY_BYTES = 1000, 1024 * 1024
local EMPTY = ("0"):rep(16)

local function digest_of(records, i) return core.digest("", { records:record(i) }, true) end

local function parse(text)
  local list = {}
  for offset, digest in (text or ""):gmatch "(%d+):(%x+)" do
    list[#list + 1] = { offset = tonumber(offset), digest = digest }
  end
  return list
end

-- Removes the samples whose neighbors are closest, so that the rest are spread over the range.
local function thin(list, low, high)
  while #list > KEPT do
    local closest, least = 1, math.huge
    for i in ipairs(list) do
      local span = (list[i + 1] or { offset = high }).offset
        - (list[i - 1] or { offset = low }).offset
      if list[i].offset < low then span = -1 end
      if span < least then closest, least = i, span end
    end
    table.remove(list, closest)
  end
end

--- Adds the records of a buffer, which follow those that `place` has.
---@param place sediment.mirror.partition
---@param records any
---@param start integer the log start
---@param keeps_digest boolean whether the digest of all records can be of use
function samples.note(place, records, start, keeps_digest)
  local count, list, words = #records, parse(place.samples), {}
  if not place.first then
    place.first, place.first_digest, place.digest = records:offset(1), digest_of(records, 1), EMPTY
  end
  local last = records:record(count)
  place.last, place.last_ms = records:offset(count), last.timestamp
  place.last_digest = core.digest("", { last }, true)
  place.digest = keeps_digest and place.digest and core.digest(place.digest, records, true) or nil
  local step = math.ceil(count / (KEPT + 1))
  for i = step, count, step do list[#list + 1] = { offset = records:offset(i), index = i } end
  thin(list, math.max(place.first, start), place.last + 1)
  for i, sample in ipairs(list) do
    local digest = sample.digest or digest_of(records, sample.index):sub(1, DIGITS)
    words[i] = ("%.0f:%s"):format(sample.offset, digest)
  end
  place.samples = table.concat(words, ",")
end

--- Whether a log has another record than was sampled. It reads at most `most` of them.
---@param log table
---@param p integer
---@param place sediment.mirror.partition
---@param most integer
---@return boolean
function samples.differ(log, p, place, most)
  local list = parse(place.samples)
  table.insert(list, 1, { offset = place.first, digest = place.first_digest })
  for i = #list, math.max(1, #list - most + 1), -1 do
    local sample = list[i]
    local digest = sample.offset ~= place.last and reader.digest_at(log, p, sample.offset, true)
    if digest and digest:sub(1, #sample.digest) ~= sample.digest then return true end
  end
  return false
end

--- Whether a log has exactly the records that were read; nil if that cannot be told.
---@param log table
---@param p integer
---@param place sediment.mirror.partition
---@param pace fun(bytes: integer)
---@return boolean?
function samples.has_all(log, p, place, pace)
  if not place.digest or log:earliest(p) > place.first then return nil end
  local fill = reader.filler(log, p, place.first, place.last + 1)
  local buffer, digest = core.buffer(), EMPTY
  repeat
    buffer:clear()
    local count, bytes = fill(buffer, MANY, MANY_BYTES)
    digest = core.digest(digest, buffer, true)
    pace(bytes)
  until count == 0
  buffer:free()
  return digest == place.digest
end

return samples
