-- Reads of an in-memory table that do not move its position.
local failures = require "sediment.table.update.failures"
local record_size = require "sediment.topic.record_size"
local lock = require "sediment.table.update.lock"
local versions = require "sediment.table.rules.versions"

local lookahead = {}

--- Returns the value and headers of one record, false if it has left the log, or a failure.
---@param tbl table
---@param key string
---@param p integer
---@param offset integer
---@return string|false|nil, any, string?
function lookahead.fetch(tbl, key, p, offset)
  local reader, message, code = tbl.log.reader(tbl.topic, p, offset, false)
  if code == "offset_out_of_range" then return false end
  if not reader then return nil, message, code end
  local found, its_key, value, _, headers = reader:next()
  reader:close()
  if not found and its_key then return nil, its_key, value end
  if found ~= offset or its_key ~= key then return false end
  return value or false, headers
end

local function collect(reader, update, p, found)
  for offset, key, value, timestamp, headers in reader.next, reader do
    if key then
      found[key] = { partition = p, offset = offset, timestamp = timestamp, value = value ~= nil }
    end
    if update.tbl.pace then lock.pace(update, record_size(key, value, headers)) end
  end
end

-- A read that fails only leaves a replacement unnoticed.
local function unread_versions(update, p)
  local tbl, found = update.tbl, {}
  local from = tbl.log.bounds(tbl.topic, p)
  if from then
    if tbl.starts[p] then from = math.max(from, tbl.positions[p] or 0) end
    local reader = tbl.log.reader(tbl.topic, p, from, false)
    if reader then failures.with_reader(reader, collect, update, p, found) end
  end
  lock.check(update)
  return found
end

local function replaces(later, version)
  if later.partition == version.partition then return later.offset > version.offset end
  return versions.beats(later, version)
end

--- Whether a record that the table has yet to apply replaces this version.
---@param update table
---@param key string
---@param version sediment.table.version
---@return boolean
function lookahead.is_replaced(update, key, version)
  local unread = update.unread or {}
  update.unread = unread
  for p = 0, update.tbl.partitions - 1 do
    unread[p] = unread[p] or unread_versions(update, p)
    if unread[p][key] and replaces(unread[p][key], version) then return true end
  end
  return false
end

return lookahead
