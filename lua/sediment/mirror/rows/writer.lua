-- Writes a row mirror's rows, and reads them back, also before they are committed.
local Chunk = require "sediment.mirror.target.chunk"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local last_header = require "sediment.metadata.last_header"
local partitioner = require "sediment.topic.partitioner"
local position = require "sediment.changelog.position"
local record_size = require "sediment.topic.record_size"

local must = errors.must

local RECENT_KEYS = 100000
local LAYOUT_HEADER = "sediment.columns"

---@class sediment.mirror.version
---@field row string|false false for a deletion
---@field position? string

---@class sediment.mirror.row_writer
---@field session sediment.mirror.session
---@field count integer of the target's partitions
---@field pending table<string, sediment.mirror.version> what the chunk has
---@field table? sediment.table of a local target, once a row has been needed
---@field rows? table<string, sediment.mirror.version> the same for a cluster
---@field recent? table<string, string> the position of each key that is dated `horizon` or later
---@field horizon number
---@field added integer keys since `recent` was loaded
local Writer = {}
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

--- Adds a row, or a deletion, to the session's chunk.
---@param key string
---@param row? string
---@param at string its position
---@param ms number
---@param layout? string see Audit:note
---@param is_expiry? boolean the deletion is one
function Writer:put(key, row, at, ms, layout, is_expiry)
  local session = self.session
  local target, headers = session.target, { { position.HEADER, at } }
  headers[2] = target.source_id and { Chunk.SOURCE_HEADER, target.source_id }
  headers[#headers + 1] = layout and { LAYOUT_HEADER, layout }
  if is_expiry then table.insert(headers, 1, { expired.NAME }) end
  local record = { key = key, value = row, timestamp = math.max(1, ms), headers = headers }
  session.chunk:add(target.name, partition_of(self, key), record)
  self.pending[key] = { row = row or false, position = at }
end

--- Call when the chunk has been committed, or with `is_dropped` when it has been cleared instead.
---@param is_dropped? boolean
function Writer:settle(is_dropped)
  local rows, recent = self.rows, self.recent
  for key, version in pairs(not is_dropped and (rows or recent) and self.pending or {}) do
    if rows then rows[key] = version.row and version or nil end
    if recent then recent[key], self.added = version.position, self.added + 1 end
  end
  self.pending = {}
  if self.added > RECENT_KEYS then self.recent, self.added = nil, 0 end
end

--- Calls `visit(key, row or false, position, is_ours, layout)` for the target's committed records.
---@param visit fun(key: string, row: string|false, at: string?, is_ours: boolean, layout: string?)
---@param only? string a key whose partition is enough
---@param from_ms? number skips records before the first one of that time
function Writer:scan(visit, only, from_ms)
  local session = self.session
  local target, its = session.target, only and partition_of(self, only)
  for p = its or 0, its or self.count - 1 do
    local from = from_ms and must(target.log.topic:offset_for_time(math.max(0, from_ms), p))
    if from or not from_ms then
      target:scan(p, function(_, key, value, _, headers)
        session.pace(record_size(key, value, headers))
        local at = last_header(headers, position.HEADER)
        local layout = last_header(headers, LAYOUT_HEADER)
        if key then visit(key, value or false, at, target:is_ours(headers), layout) end
      end, session.sleep, from)
    end
  end
end

local function from_table(self, key)
  local target = self.session.target
  self.table = self.table or must(target.store:table(target.name, { shared = true }))
  must(self.table:update())
  local record = self.table:record(key)
  local version = record and { row = record.value }
  if version then
    local offset = record.offset
    for _, _, _, _, headers in target.log:records(record.partition, offset, offset + 1) do
      version.position = last_header(headers, position.HEADER)
      if not target:is_ours(headers) then version.row = "{}" end
    end
  end
  return version
end

--- Returns a key's present row, or nil. That of another source has no columns.
---@param key string
---@return sediment.mirror.version?
function Writer:get(key)
  local version = self.pending[key]
  if version then return version.row and version or nil end
  if not self.session.target.is_cluster then return from_table(self, key) end
  if not self.rows then
    local rows = {}
    self:scan(function(its_key, row, at, is_ours)
      rows[its_key] = row and { row = is_ours and row or "{}", position = at } or nil
    end)
    self.rows = rows
  end
  return self.rows[key]
end

--- Returns the versions of a key that the target's log still has, from the oldest.
---@param key string
---@return sediment.mirror.version[]
function Writer:history(key)
  local versions = {}
  self:scan(function(its_key, row, at, is_ours)
    if its_key == key and is_ours then versions[#versions + 1] = { row = row, position = at } end
  end, key)
  return versions
end

--- Returns the position of a key's latest record, if that may be newer than an event of this time.
--- Tables do not have tombstones, so it reads the log from that time on.
---@param key string
---@param ms number
---@return string?
function Writer:recent_position(key, ms)
  if self.pending[key] then return self.pending[key].position end
  if not self.recent or ms - position.SLACK_MS < self.horizon then
    local recent, horizon, count = {}, ms - 2 * position.SLACK_MS, 0
    self:scan(function(its_key, _, at) recent[its_key], count = at, count + 1 end, nil, horizon)
    self.recent, self.horizon, self.added = recent, horizon, -count
  end
  return self.recent[key]
end

function Writer:close()
  if self.table then self.table:close() end
  self.table = nil
end

return Writer
