-- Which record of a key a table will show once a job's appends are committed. Unlike a put, an
-- append can lose to a record in another partition (table/rules/versions.lua).
local check = require "sediment.base.check"
local deadlines = require "sediment.table.rules.deadlines"
local errors = require "sediment.base.errors"
local lookahead = require "sediment.table.memory.lookahead"
local partitioner = require "sediment.topic.partitioner"
local partitioning = require "sediment.table.rules.partitioning"
local versions = require "sediment.table.rules.versions"

local function partitions_of(tbl, key, own)
  local p, others = own.options and check.position(own.options.partition), nil
  if own.tbl then p, others = partitioning.of(tbl, key, own.text, own.options, true) end
  others = others or {}
  others[#others + 1] = p
    or partitioner.partition(tbl.log.partitioner(tbl.topic), key, tbl.partitions)
  return others
end

-- Each write remembers this map, so that a read does not go through all earlier ones.
local function last_by_partition(tbl, key, newest)
  local missing, own = {}, newest
  while own and not own.last do missing[#missing + 1], own = own, own.previous end
  local last = own and own.last or {}
  for i = #missing, 1, -1 do
    for _, p in ipairs(partitions_of(tbl, key, missing[i])) do
      last = check.copy_with(last, p, missing[i])
    end
    missing[i].last = last
  end
  return last
end

-- The job has replaced the table's winner by a record that loses to a hidden one.
local function uncover(tbl, key, version)
  if not version.value then return {} end
  local text, headers, code = lookahead.fetch(tbl, key, version.partition, version.offset)
  errors.must(text, headers, code)
  local options = { timestamp = version.timestamp, headers = text and headers or nil }
  local deadline = deadlines.of(options, 0)
  return { text = text or nil, options = options, headers = options.headers, deadline = deadline }
end

--- Returns nil if the table's present entry stays.
---@param tbl table
---@param key string
---@param newest sediment.job.version
---@return sediment.job.version?
return function(tbl, key, newest)
  if newest.tbl or tbl.partitions == 1 then return newest end
  local list = tbl.versions_of(tbl, key)
  local present, now, own_of = versions.winner(list), deadlines.now(tbl), {}
  for p, own in pairs(last_by_partition(tbl, key, newest)) do
    local timestamp = own.options and check.position(own.options.timestamp) or now
    local version = { partition = p, offset = 0, timestamp = timestamp, value = own.text ~= nil }
    list, own_of[version] = versions.replace(list, p, version), own
  end
  local winner = versions.winner(list)
  if own_of[winner] then return own_of[winner] end
  if winner ~= present then return uncover(tbl, key, winner) end
end
