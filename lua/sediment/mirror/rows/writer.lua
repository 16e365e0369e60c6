-- Writes a row mirror's rows, and reads them back, also before they are committed.
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local last_header = require "sediment.metadata.last_header"
local partitioner = require "sediment.topic.partitioner"
local position = require "sediment.changelog.position"
local record_size = require "sediment.topic.record_size"
local source_header = require "sediment.metadata.source_header"
local times = require "sediment.base.times"

local must = errors.must

local MAX_RECENT_KEYS = 100000
local LAYOUT_HEADER = "sediment.columns"

---@class sediment.mirror.version
---@field row string|false false for a deletion
---@field position? string
---@field layout? string see StaleRows:note

---@class sediment.mirror.row_writer
---@field session sediment.mirror.session
---@field count integer of the target's partitions
---@field pending table<string, sediment.mirror.version> what the chunk has
---@field rows? table<string, sediment.mirror.version> of a cluster, once a row has been needed
---@field recent? table<string, string> the position of each key that is dated `recent_ms` or later
---@field recent_ms number
---@field added integer keys since `recent` was loaded
local Writer = { EMPTY_ROW = "{}" }
Writer.__index = Writer

---@param session sediment.mirror.session
---@return sediment.mirror.row_writer
function Writer.new(session)
  local count = session.target.log:count()
  return setmetatable({ session = session, count = count, pending = {}, added = 0 }, Writer)
end

local function partition_of(self, key)
  if self.count == 1 then return 0 end
  return partitioner.partition(self.session.target.config.partitioner or "murmur2", key, self.count)
end

-- ---- writing ----

--- Adds a row, or a deletion, to the session's chunk.
---@param key string
---@param row? string
---@param at string its position
---@param ms number
---@param layout? string see StaleRows:note
---@param is_expiry? boolean the deletion is one
function Writer:put(key, row, at, ms, layout, is_expiry)
  local target, headers = self.session.target, { { position.HEADER, at } }
  if target.source_id then headers[2] = { source_header.NAME, target.source_id } end
  if layout then headers[#headers + 1] = { LAYOUT_HEADER, layout } end
  if is_expiry then table.insert(headers, 1, { expired.NAME }) end
  local record = { key = key, value = row, timestamp = math.max(1, ms), headers = headers }
  self.session.chunk:add(target.name, partition_of(self, key), record)
  self.pending[key] = { row = row or false, position = at, layout = layout }
end

--- Call when the chunk is cleared.
---@param is_committed boolean
function Writer:end_chunk(is_committed)
  local pending, rows, recent = self.pending, self.rows, self.recent
  self.pending = {}
  if not is_committed then return end
  if rows then
    for key, version in pairs(pending) do rows[key] = version.row and version or nil end
  end
  if not recent then return end
  for key, version in pairs(pending) do
    recent[key] = version.position
    self.added = self.added + 1
  end
  if self.added > MAX_RECENT_KEYS then self.recent, self.added = nil, 0 end
end

-- ---- reading ----

local function scan_partition(self, p, visit, from)
  local session, target = self.session, self.session.target
  target:scan(p, function(_, key, value, _, headers)
    session.pace(record_size(key, value, headers))
    if not key then return end
    local at, layout = last_header(headers, position.HEADER), last_header(headers, LAYOUT_HEADER)
    visit(key, value or false, at, target:is_ours(headers), layout, headers)
  end, session.sleep, from)
end

--- Calls `visit(key, row or false, position, is_ours, layout, headers)` for the target's committed
--- records.
---@param visit function
function Writer:scan(visit)
  for p = 0, self.count - 1 do scan_partition(self, p, visit) end
end

local function get_from_table(self, key)
  local target = self.session.target
  local record = target:table():record(key)
  if not record then return nil end
  local version, offset = { row = record.value }, record.offset
  for _, _, _, _, headers in target.log:records(record.partition, offset, offset + 1) do
    version.position = last_header(headers, position.HEADER)
    version.layout = last_header(headers, LAYOUT_HEADER)
    if not target:is_ours(headers) then version.row = Writer.EMPTY_ROW end
  end
  return version
end

local function load_rows(self)
  local rows = {}
  self:scan(function(key, row, at, is_ours, layout)
    if row then
      rows[key] = { row = is_ours and row or Writer.EMPTY_ROW, position = at, layout = layout }
    else
      rows[key] = nil
    end
  end)
  return rows
end

--- Returns a key's present row, or nil. That of another source has no columns.
---@param key string
---@return sediment.mirror.version?
function Writer:get(key)
  local version = self.pending[key]
  if version then return version.row and version or nil end
  if not self.session.target.is_cluster then return get_from_table(self, key) end
  self.rows = self.rows or load_rows(self)
  return self.rows[key]
end

--- Returns the versions of a key that the target's log still has, from the oldest.
---@param key string
---@return sediment.mirror.version[]
function Writer:history(key)
  local versions = {}
  scan_partition(self, partition_of(self, key), function(its_key, row, at, is_ours, layout)
    if its_key ~= key or not is_ours then return end
    table.insert(versions, { row = row, position = at, layout = layout })
  end)
  return versions
end

local function load_recent(self, since_ms)
  local topic, recent, count = self.session.target.log.topic, {}, 0
  local function visit(key, _, at) recent[key], count = at, count + 1 end
  for p = 0, self.count - 1 do
    local from = must(topic:offset_for_time(times.exact(math.max(0, since_ms)), p))
    if from then scan_partition(self, p, visit, from) end
  end
  -- It is dropped only once it has grown by more than it took to load.
  self.recent, self.recent_ms, self.added = recent, since_ms, -count
end

--- Returns the position of a key's latest record, if that may be newer than an event of this time.
--- Tables do not have tombstones, so it reads the log from that time on.
---@param key string
---@param ms number
---@return string?
function Writer:recent_position(key, ms)
  if self.pending[key] then return self.pending[key].position end
  if not self.recent or ms - position.SLACK_MS < self.recent_ms then
    load_recent(self, ms - 2 * position.SLACK_MS)
  end
  return self.recent[key]
end

return Writer
