-- Reads the source of a mirror, and tells whether it is still the log that was mirrored.
local Cuts = require "sediment.mirror.source.boundaries"
local core = require "sediment.core"
local ends = require "sediment.copy.endpoint"
local errors = require "sediment.base.errors"
local reader = require "sediment.copy.reader"
local samples = require "sediment.mirror.samples"
local waits = require "sediment.local.waits"

local must = errors.must

-- A broker that has just come back may briefly report an older log end.
local DOUBT_MS = 3000
-- Of delete.retention.ms. The rest is for differing clocks.
local SHARE = 0.9
-- Each sample can cost the download of a batch.
local SAMPLES_PER_TOPIC = 4
local CONFIG_MS = 30000
-- A purge takes two runs of a broker's cleaner, which by default pauses for 15 seconds.
local UNWATCHED_MS = 10000

---@class sediment.mirror.source
---@field log table its end; see ends.lua
---@field id string
---@field origin? string
---@field count integer of partitions
---@field is_compacted boolean
---@field is_cluster boolean
---@field config table
---@field reading? { p: integer, reader: any, start: integer }
---@field config_ms? number when the configs were read
---@field opened_ms integer by the wall clock
---@field is_unverified? boolean the last mirrored record was missing when a read began
---@field cuts? sediment.mirror.source.boundaries of a cluster
local Source = {}
Source.__index = Source

local function kafka() return require "sediment.kafka.core" end

---@param store any
---@return string
function Source.cluster_id(store) return (must(kafka().cluster_id(store)):gsub("[^%w_-]", "_")) end

---@param store any
---@param path string
---@param name string
---@return sediment.mirror.source
function Source.open(store, path, name)
  local log = ends.stored(store, must(store:topic(name)), name, path)
  local self = setmetatable({ log = log, is_cluster = log.is_cluster }, Source)
  self.id, self.opened_ms = log:id() or Source.cluster_id(store), core.wall_ms()
  self.origin, self.cuts = log:origin(), log.is_cluster and Cuts.new(log) or nil
  self:refresh()
  return self
end

--- A cluster's configs are large, so they are read less often unless `is_urgent`.
---@param is_urgent? boolean
function Source:refresh(is_urgent)
  local now = core.monotonic_ms()
  self.count = self.log:count()
  local is_recent = self.config_ms and now - self.config_ms < CONFIG_MS
  if self.is_cluster and is_recent and not is_urgent then return end
  self.config, self.config_ms = must(self.log.topic:config()), now
  self.is_compacted = self.config["cleanup.policy"]:find "compact" ~= nil
end

--- Returns where each partition ends now, counted from 1. See cuts.lua for the second result.
---@param places table<integer, sediment.mirror.partition>
---@return integer[], string?
function Source:ends(places)
  if self.cuts then return self.cuts:next(self.count, places) end
  local cut = self.log:cut()
  self.count = #cut
  return cut
end

--- Describes which records of a cluster before the positions are dated after a time. The records of
--- a recreated topic usually are, and this downloads none.
---@param places table<integer, sediment.mirror.partition>
---@param since_ms integer
---@return string
function Source:recent(places, since_ms)
  local words = {}
  for i, offset in ipairs(must(kafka().offsets_at(self.log.topic, self.count, since_ms))) do
    local is_read = offset >= 0 and places[i - 1] and offset < places[i - 1].position
    if is_read then words[#words + 1] = ("%d@%.0f"):format(i - 1, offset) end
  end
  return table.concat(words, " ")
end

--- Waits until a local source has passed these ends.
---@param scheduler sediment.scheduler
---@param list integer[]
---@param ms integer
function Source:wait(scheduler, list, ms)
  if self.is_cluster then return end
  local places, topic = {}, self.log.topic
  for i, log_end in ipairs(list) do
    places[3 * i - 2], places[3 * i - 1], places[3 * i] = topic, i - 1, log_end
  end
  must(waits.any(scheduler, places, ms, { closed = false, life = core.life(topic) }))
end

-- ---- identity ----

local function digest_of(key, value, timestamp, headers)
  return core.digest("", { { key = key, value = value, timestamp = timestamp, headers = headers } },
    true)
end

local function is_shorter(self, p, position)
  if self.log:latest(p) >= position then return false end
  if not self.is_cluster then return true end
  return not must(self.log.topic:wait(position - 1, DOUBT_MS, p))
end

local function has_other_samples(self, p, place)
  -- A tier's records would have to be downloaded, and a local topic has an id.
  if self.config["remote.storage.enable"] and not self.is_cluster then return false end
  local most = self.is_cluster and math.ceil(SAMPLES_PER_TOPIC / self.count) or SAMPLES_PER_TOPIC
  return samples.differ(self.log, p, place, most)
end

--- Compares a partition with what was mirrored. Returns "same", "unknown" if the last mirrored
--- record has left the log, "rewound" if it may share a prefix with the old log, or "other".
---@param p integer
---@param place sediment.mirror.partition
---@return string
function Source:judge(p, place)
  if p >= self.count then return "other" end
  local start, is_short = self.log:earliest(p), is_shorter(self, p, place.position)
  if not place.last then return is_short and "other" or "unknown" end
  if not is_short then
    local digest = reader.digest_at(self.log, p, place.last, true)
    -- Locally, a power failure also leaves a gap.
    local may_lack = place.last < start or self.is_compacted or not self.is_cluster
    local verdict = digest == place.last_digest and "same" or not digest and may_lack and "unknown"
    if verdict and not has_other_samples(self, p, place) then return verdict end
  end
  if start > place.first then return "rewound" end
  local is_there = self.log:latest(p) > place.first
  local first = is_there and reader.digest_at(self.log, p, place.first, true)
  return first == place.first_digest and "rewound" or "other"
end

-- ---- reading ----

function Source:stop_reading()
  if self.reading then self.reading.reader:close() end
  self.reading = nil
end

-- A cluster knows topics by name only, so the last mirrored record is read again and compared.
local function open_remote(self, p, place, start, to, records)
  local from = place.last and place.last >= start and place.last or place.position
  local open = reader.open(self.log, p, from, to) ---@type any
  self.reading = { p = p, start = start, reader = open }
  if from == place.position then return end
  local offset, key, value, timestamp, headers = open:next()
  if not offset and key then errors.fail(value, key) end
  if offset == from and digest_of(key, value, timestamp, headers) == place.last_digest then
    return
  end
  if offset == from or not self.is_compacted then
    errors.fail("resync", "topic '%s' of the source has changed", self.log.name)
  end
  self.is_unverified = true
  if offset then must(records:add(offset, key, value, timestamp, headers)) end
end

local function may_have_missed_deletion(self, p, place)
  local floor = self.log:purge_floor(p) -- The topic may have been compacted earlier.
  if floor then return floor >= math.max(place.position, place.checked) end
  if not self.is_compacted then return false end
  return math.abs(core.wall_ms() - place.read_ms) >= SHARE * self.config["delete.retention.ms"]
end

-- A cluster does not say what delete.retention.ms was while the mirror was away.
local function was_unwatched(self, place)
  return self.is_cluster and self.is_compacted and self.opened_ms - place.read_ms >= UNWATCHED_MS
end

--- Reads the next records of a partition into an empty record buffer, and advances `place`.
--- Returns their size, whether the partition is read to `to`, and whether a deletion may have been
--- missed. Returns nil and the log start instead if that has passed the position.
---@param p integer
---@param place sediment.mirror.partition
---@param to integer
---@param records any
---@param room integer
---@param bytes_left integer
---@return integer?, boolean|integer, boolean?
function Source:read(p, place, to, records, room, bytes_left)
  if not (self.reading and self.reading.p == p) then
    self:stop_reading()
    local start = self.log:earliest(p)
    if start > place.position then return nil, start end
    if self.is_cluster then
      open_remote(self, p, place, start, to, records)
    else
      self.reading = { p = p, start = start, reader = reader.open(self.log, p, place.position, to) }
    end
  end
  local open, start_at_open, before = self.reading.reader, self.reading.start, #records
  local count, bytes, code = open:fill(records, room - before, bytes_left)
  local is_overtaken = code == "offset_out_of_range"
  if not is_overtaken then must(count, bytes, code) end
  local is_over = count == 0 and room > before
  local position = is_over and math.max(place.position, must(open:position()))
    or #records > 0 and records:offset(#records) + 1 or place.position
  local has_gap = position - place.position > #records
  local start =
    (is_overtaken or has_gap and not self.is_cluster) and self.log:earliest(p) or 0
  if is_over or is_overtaken or start > place.position then self:stop_reading() end
  if start > place.position then return nil, start end
  must(count, bytes, code)
  local has_missed = has_gap
    and (may_have_missed_deletion(self, p, place) or was_unwatched(self, place))
  -- The digest tells an import from another topic, where there are topic ids.
  local keeps_digest = not (self.is_cluster or self.is_compacted)
  if #records > 0 then samples.note(place, records, start_at_open, keeps_digest) end
  place.position = position
  return bytes --[[@as integer]], is_over, has_missed
end

--- Takes back the end of the last read, from the record with an index on.
---@param place sediment.mirror.partition
---@param before sediment.mirror.partition a copy from before that read
---@param records any
---@param index integer
function Source:unread(place, before, records, index)
  self:stop_reading()
  for name in pairs(place) do place[name] = nil end
  for name, value in pairs(before) do place[name] = value end
  local rest, position = {}, records:offset(index)
  for i = index, #records do rest[i] = true end
  records:remove(rest)
  local keeps_digest = not (self.is_cluster or self.is_compacted)
  if #records > 0 then samples.note(place, records, 0, keeps_digest) end
  place.position = position
end

function Source:close()
  self:stop_reading()
  if self.cuts then self.cuts:close() end
end

return Source
