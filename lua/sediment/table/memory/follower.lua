-- Keeps an in-memory table current with its topic.
--
-- It rebuilds a partition in place, by mark and sweep, so that on_change sees only differences.
-- The mark reads the last record of each key. The sweep drops the versions that the mark and the
-- reads after it have not seen. `starts[p]` is nil while a partition needs a mark.
local backend = require "sediment.table.backend"
local contents = require "sediment.table.memory.contents"
local core = require "sediment.core"
local isolation = require "sediment.table.update.isolation"
local origins = require "sediment.table.memory.origins"
local published = require "sediment.table.memory.published"
local reclaimed = require "sediment.table.memory.reclaimed"
local record_size = require "sediment.topic.record_size"
local run_round = require "sediment.table.update.round"
local sync = require "sediment.table.update.sync"
local table_snapshot = require "sediment.table.memory.snapshot"
local lock = require "sediment.table.update.lock"
local versions = require "sediment.table.rules.versions"

local follower = {}

local VERIFY_MS = 1000

local function interrupted() return nil, lock.TAKEN, "busy" end

-- The other partitions come first, so that the value is not shown before its tombstone is known.
local function remember_tombstones(update, p)
  local tbl = update.tbl
  tbl.home, tbl.forgotten_ms, tbl.starts = false, -math.huge, {}
  update.first = p + 1
  return false
end

local function recreated(tbl)
  tbl.was_deleted = true
  return false
end

local function differs(last, key, value, timestamp)
  return last.key ~= key or last.value ~= value or last.timestamp ~= timestamp
end

local function apply_all(update, p, reader, is_mark)
  local tbl, next_record = update.tbl, reader.next
  local position, seen, last = tbl.positions[p] or 0, tbl.seen[p], tbl.last[p]
  local newest, prefix = not tbl.log.pins_topic and {} or nil, tbl.prefix
  while true do
    if update.renew_ms and isolation.is_due(update) then return isolation.MORE end
    local offset, key, value, timestamp, headers = next_record(reader)
    if offset and tbl.pace then lock.pace(update, record_size(key, value, headers)) end
    if update.is_over then return interrupted() end
    if not offset then return key == nil or nil, key, value end
    if last and offset == last.offset and differs(last, key, value, timestamp) then
      return recreated(tbl)
    end
    local is_wanted = key ~= nil and (not prefix or key:sub(1, #prefix) == prefix)
    if is_wanted and (offset >= position or is_mark) then
      if seen then seen[key] = true end
      local apply = offset >= position and contents.apply or contents.recover
      local deadline = headers and core.deadline(headers)
      local is_applied = apply(update, p, key, value, offset, timestamp, deadline)
      if update.is_over then return interrupted() end
      if not is_applied then return remember_tombstones(update, p) end
    end
    if newest then
      newest.offset, newest.key, newest.value, newest.timestamp = offset, key, value, timestamp
      tbl.last[p] = newest
    end
  end
end

-- Without callbacks, into a table that has nothing yet.
local function load(update, _, reader)
  local tbl, values, loaded = update.tbl, {}, origins.new()
  local rows = origins.rows(loaded, 0)
  local count, last, code = tbl.log.load(reader, values, rows, loaded.deadlines, loaded)
  if not count then return nil, last, code end
  tbl.values, tbl.origins, tbl.live, tbl.changes = values, loaded, count, tbl.changes + count
  tbl.last[0], tbl.forgotten_ms = last, math.huge
  return true
end

-- Past the cut may lie the successor of a record that compaction or retention has removed. If the
-- log reports that, the table reads on, and `publish` starts the round again.
local function read(update, p, from, is_mark, consume)
  local tbl = update.tbl
  local to = not (update.needs_successors and tbl.log.reports_compaction) and update.cut[p + 1] or nil
  local reader, message, code = sync.reader(update, p, from, to, is_mark)
  if not reader then return nil, message, code end
  update.reader = reader
  local done, position
  done, message, code = isolation.run(update, consume, p, reader, is_mark)
  if done then position, message, code = reader:position() end
  if to and position == to then update.log_end = to end
  update.reader, update.needs_successors = nil, true -- Only removed records lead to another read.
  reader:close()
  if update.is_over then return interrupted() end
  if done == false then return false end
  if not position then return nil, message, code end
  tbl.positions[p], tbl.unsaved = math.max(position, tbl.positions[p] or 0), true
  return true
end

---@param update table
---@param p integer
---@return sediment.table.place
function follower.place(update, p)
  local tbl = update.tbl
  return {
    position = tbl.starts[p] and tbl.positions[p], checked = tbl.checked[p],
    start = tbl.starts[p], is_empty = false,
    read_at = tbl.read_at[p], kept_since = tbl.kept_since[p],
  }
end

local function has_callbacks(tbl)
  return not not (tbl.decode or tbl.on_change or tbl.cursors or tbl.indexes)
end

local function can_load(tbl)
  if has_callbacks(tbl) or tbl.pace or tbl.prefix or not tbl.log.load then return false end
  return tbl.live == 0 and tbl.partitions == 1 and not next(tbl.versions)
end

---@param update table
---@param p integer
---@param bounds sediment.table.bounds
---@param why string
---@return boolean?, string?, string?
function follower.rebuild(update, p, bounds, why)
  local tbl = update.tbl
  if update.is_over then return interrupted() end
  if why == "ahead" and not tbl.log.pins_topic then return recreated(tbl) end
  tbl.starts[p], tbl.kept_since[p], tbl.floors[p] = nil, nil, bounds.purge_floor
  if (tbl.positions[p] or 0) > bounds.log_end then tbl.positions[p] = nil end
  if tbl.saved then table_snapshot.recall_all(tbl) end
  if update.is_over then return interrupted() end
  local is_new = origins.rows(tbl.origins, p).size == 0 and not next(tbl.versions)
  tbl.seen[p], tbl.unsaved = not is_new and not can_load(tbl) and {} or nil, true
  -- A mark takes memory for all keys, so a table of a prefix starts with an ordinary read.
  local is_mark = not (tbl.prefix and is_new and not tbl.positions[p]) or has_callbacks(tbl)
  update.needs_successors = true
  local consume = can_load(tbl) and load or apply_all
  local done, message, code = read(update, p, bounds.start, is_mark, consume)
  if not done then return done, message, code end
  -- The mark has not seen the values that a purged tombstone deleted, so it has missed nothing.
  tbl.starts[p] = bounds.start
  tbl.checked[p] = is_mark and tbl.positions[p] or math.max(bounds.start, bounds.purge_floor + 1)
  update.start, update.log_end = bounds.start, bounds.log_end
  return true
end

--- A log start that moves during the update is left to the next one, since a key may have a newer
--- record than the table has read. It counts at once if the table has missed records by it.
---@param update table
---@param p integer
---@param bounds sediment.table.bounds
---@return boolean?, string?, string?
function follower.advance(update, p, bounds)
  local tbl = update.tbl
  if update.is_over then return interrupted() end
  local has_missed = bounds.start > tbl.positions[p] or bounds.purge_floor >= tbl.checked[p]
  if has_missed or not update.start then update.start = bounds.start end
  tbl.positions[p], tbl.checked[p] = math.max(tbl.positions[p], bounds.start), bounds.checked
  return true
end

--- A cluster knows topics by name only, so the last record is read again and compared.
---@param update table
---@param p integer
---@param bounds sediment.table.bounds
---@return boolean?, string?, string?
function follower.read(update, p, bounds)
  local tbl = update.tbl
  local last = tbl.last[p]
  local from = last and last.offset >= bounds.start and last.offset or tbl.positions[p]
  update.log_end = bounds.log_end
  if bounds.start > tbl.starts[p] then update.needs_successors = true end
  if last then tbl.verified_ms = core.monotonic_ms() end
  return read(update, p, from, false, apply_all)
end

local function prune(update, p, is_gone)
  for key, list in pairs(update.tbl.versions) do
    local version = versions.find(list, p)
    if version and is_gone(key, version) then contents.drop(update, key, p) end
  end
end

local function sweep(update, p)
  local tbl = update.tbl
  local seen = tbl.seen[p]
  for _, key in origins.each(tbl.origins, tbl.values, p) do
    if not seen[key] and not tbl.versions[key] then contents.drop(update, key, p) end
    if update.is_over then return end
  end
  prune(update, p, function(key, version)
    return not seen[key] or versions.is_expired(version, 0, tbl.floors[p] or -1)
  end)
  tbl.seen[p] = nil
end

-- Keys from a version 1 snapshot have no offsets until the table is rebuilt.
local function lacks_offsets(tbl, p)
  local iterator, _, first = origins.each(tbl.origins, tbl.values, p, 0)
  return tbl.origin == "snapshot" and iterator(nil, first) ~= nil
end

local function expire(update, p, start, floor)
  local tbl = update.tbl
  if start > tbl.starts[p] then
    if tbl.saved then table_snapshot.recall_all(tbl) end
    if update.is_over then return true end
    if lacks_offsets(tbl, p) then
      tbl.starts[p] = nil
      return false
    end
    for _, key in origins.each(tbl.origins, tbl.values, p, start) do
      if not tbl.versions[key] then contents.drop(update, key, p) end
      if update.is_over then return true end
    end
  end
  prune(update, p, function(_, version) return versions.is_expired(version, start, floor) end)
  tbl.unsaved = tbl.unsaved or start > tbl.starts[p]
  tbl.starts[p], tbl.floors[p] = math.max(start, tbl.starts[p]), floor
  return true
end

local function must_verify(tbl, p)
  return tbl.last[p] and core.monotonic_ms() - tbl.verified_ms >= VERIFY_MS
end

---@param update table
---@param p integer
---@param bounds sediment.table.bounds
---@param began_ms integer
---@return boolean?, string?, string?
function follower.finish(update, p, bounds, began_ms)
  local tbl = update.tbl
  if must_verify(tbl, p) then -- A recreated topic may have as many records as the old one.
    local done, message, code = follower.read(update, p, bounds)
    if not done then return done, message, code end
  end
  -- What lies past the position, such as an open transaction, is not to be waited for.
  local log_end = update.cut.log_ends and update.cut.log_ends[p + 1] or update.log_end
  tbl.ends[p] = math.max(tbl.positions[p], log_end)
  tbl.read_at[p] = update.cut.taken_ms or began_ms
  if tbl.seen[p] then isolation.run(update, sweep, p) end
  local has_moved = update.start > tbl.starts[p] or bounds.purge_floor ~= tbl.floors[p]
  local done = update.is_over or not has_moved
    or isolation.run(update, expire, p, update.start, bounds.purge_floor)
  local has_lost = done and not update.is_over and reclaimed.has_any(update, p, bounds.purge_floor)
  if update.is_over then return interrupted() end
  if has_lost then tbl.starts[p] = nil end
  return done and not has_lost
end

-- No position counts in another topic.
local function forget_topic(update, count)
  local tbl = update.tbl
  if tbl.saved then table_snapshot.recall_all(tbl) end
  for p = count, tbl.partitions - 1 do
    if update.is_over then return end
    tbl.seen[p] = {}
    isolation.run(update, sweep, p)
  end
  if update.is_over then return end
  tbl.positions, tbl.starts, tbl.ends, tbl.last = {}, {}, {}, {}
  tbl.home, tbl.forgotten_ms, tbl.was_deleted, tbl.searches = true, -math.huge, false, false
end

function follower.begin(update, count)
  local tbl = update.tbl
  if not update.is_over and table_snapshot.is_of_other_topic(tbl, count) then
    forget_topic(update, count)
  end
  if update.is_over then return interrupted() end
  if tbl.home == true then -- The table has read nothing yet.
    tbl.home = { partitioner = tbl.log.partitioner(tbl.topic), partitions = count }
  end
  tbl.partitions, update.unread = count, nil
  return true
end

function follower.cut(update, count)
  local tbl = update.tbl
  local shown = (tbl.before or tbl).positions
  local cut, message, code = tbl.log.cut(tbl, count, function(p) return shown[p] end, true)
  if update.is_over then return interrupted() end
  return cut, message, code
end

function follower.enter(update)
  update.start, update.log_end, update.needs_successors = nil, 0, false
  return true
end

function follower.publish(update)
  local tbl = update.tbl
  for i, offset in ipairs(update.cut) do
    if tbl.positions[i - 1] > offset then return false end -- It may have part of a transaction.
  end
  if next(tbl.unsettled) then
    local done, message, code = isolation.run(update, contents.settle)
    if update.is_over then return interrupted() end
    if not done then return done, message, code end
  end
  assert(not update.is_over, "only the holder of the turn may publish")
  tbl.before = false
  return true
end

function follower.conclude(update, done, message, code)
  if done == false and update.tbl.closed then return backend.closed() end
  return done, message, code
end

--- Reads all partitions, and returns the number of changes.
---@param update table
---@return integer?, string?, string?
local function run(update)
  local tbl = update.tbl
  if tbl.time then return 0 end
  local before, summary = tbl.changes, tbl.log.bounds_sum(tbl.topic) or false
  local is_current = summary and summary == tbl.summary
  if is_current and not (tbl.searches and reclaimed.is_due(tbl)) then return 0 end
  tbl.summary = false
  published.retain(tbl, has_callbacks(tbl) or tbl.pace ~= false or tbl.log.waits_on_network)
  local ok, done, message, code = pcall(run_round, update, follower)
  if not (update.is_over or ok and done) then published.after_failure(tbl, not ok) end
  if not ok then error(done, 0) end
  if not done and tbl.life.closed and not tbl.closed then return backend.closed() end
  if done then tbl.summary = summary end
  if done and table_snapshot.is_due(tbl) then table_snapshot.save_due(tbl) end
  if done or tbl.closed then return tbl.changes - before end
  tbl.was_deleted = tbl.was_deleted or code == "unknown_topic"
  return nil, message, code
end

return run
