-- Lets a transaction that only reads succeed while others keep changing its keys.
--
-- Before the function runs again, the keys that it has read are read from their tables, and then
-- brought forward through the log to one moment between two commits. A run that uses only these
-- values needs no check.
local IGNORED = require("sediment.table.rules.deadlines").IGNORED
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local position = require "sediment.topic.position"
local partitioner = require "sediment.topic.partitioner"
local steps = require "sediment.table.shared.update_steps"
local write = require "sediment.table.write"

local read_set = {}

---@class sediment.transaction.version
---@field text string|false
---@field deadline? integer
---@field partition integer the only one whose records are known to replace it
---@field timestamp? integer if it competes with records in other partitions

---@return table<string, sediment.transaction.version>?
local function read_table(tbl, keys)
  local versions = {}
  for key in pairs(keys) do
    local text, _, _, deadline = tbl.stored(tbl, key, IGNORED)
    if text == false then return nil end
    local holder, is_extended = 0, false
    if tbl.partitions > 1 then holder, is_extended = tbl.locate(tbl, key) end
    versions[key] = {
      text = text or false, deadline = deadline,
      partition = holder
        or partitioner.partition(core.partitioner(tbl.topic), key, tbl.partitions),
      timestamp = is_extended and (select(3, tbl.find(tbl, key, false, IGNORED)) or math.huge)
        or nil,
    }
  end
  return versions
end

local function visit_until(reader, to, visit)
  while true do
    local offset, key, text, timestamp, headers = reader:next()
    if not offset then return key == nil and reader:position() >= to end
    if offset >= to then return true end
    if not visit(offset, key, text, timestamp, headers) then return false end
  end
end

--- Calls `visit` with the results of reader:next for each record up to a cut. Returns false if that
--- does, or if compaction may have removed one of the records in favor of a later one.
---@type fun(tbl: table, p: integer, from: integer, to: integer, visit: function): boolean
function read_set.replay(tbl, p, from, to, visit)
  if from >= to then return from == to end
  local reader = tbl.log.reader(tbl.topic, p, from, false)
  local is_visited = reader and failures.with_reader(reader, visit_until, to, visit)
  local start, log_end, purge_floor, cleaned_end = core.bounds(tbl.topic, p)
  if not (is_visited and start) or start > from or cleaned_end > to then return false end
  return not position.is_purged(from, start, log_end, purge_floor)
end

local function bring_forward(tbl, versions, p, from, to)
  return read_set.replay(tbl, p, from, to, function(_, key, text, timestamp, headers)
    local version = versions[key]
    if not version then return true end
    local may_lose = version.timestamp and (not text or timestamp < version.timestamp)
    if version.partition ~= p or may_lose then return false end
    version.text, version.deadline = text or false, headers and core.deadline(headers)
    version.timestamp = version.timestamp and timestamp
    return true
  end)
end

--- Updates the table. Returns the arguments of `buffer:read_from`, or nil, message, code.
---@param buffer any
---@param tbl table
---@return integer[]?, any, string?
function read_set.positions(buffer, tbl)
  -- The log starts come first, so the table is at least as new.
  local starts = not (tbl.closed or tbl.life.closed) and buffer:starts(tbl.topic)
  local since, message, code = steps.for_read(tbl, write.read_positions)
  return since, since and starts or message, code
end

--- Returns the versions by table and key, or nil if this try has failed.
---@param buffer any of the new attempt
---@param reads table<table, table<string, true>> the keys, by table
---@return table<table, table<string, sediment.transaction.version>>?
function read_set.take(buffer, reads)
  local tables, positions = {}, {}
  for tbl, keys in pairs(reads) do
    local since, starts = read_set.positions(buffer, tbl)
    if not (since and buffer:read_from(tbl.topic, since, starts)) then return nil end
    tables[tbl], positions[tbl] = read_table(tbl, keys), since
    if not tables[tbl] then return nil end
  end
  if buffer:cut() ~= 1 then return nil end
  for tbl, versions in pairs(tables) do
    local ends = buffer:positions(tbl.topic)
    if #ends ~= #positions[tbl] then return nil end
    for i, from in ipairs(positions[tbl]) do
      if not bring_forward(tbl, versions, i - 1, from, ends[i]) then return nil end
    end
  end
  return tables
end

return read_set
