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
local turn = require "sediment.table.update.lock"
local versions = require "sediment.table.rules.versions"

local follower = {}

local VERIFY_MS = 1000

local function interrupted() return nil, turn.TAKEN, "busy" end

-- The other partitions come first, so that the value is not shown before its tombstone is known.
local function remember_tombstones(job, p)
  local self = job.state
  self.home, self.forgotten_ms, self.starts = false, -math.huge, {}
  job.first = p + 1
  return false
end

local function recreated(self)
  self.was_deleted = true
  return false
end

local function differs(last, key, value, timestamp)
  return last.key ~= key or last.value ~= value or last.timestamp ~= timestamp
end

local function apply_all(job, p, reader, is_mark)
  local self, next_record = job.state, reader.next
  local position, seen, last = self.positions[p] or 0, self.seen[p], self.last[p]
  local newest, prefix = not self.log.knows_topic_ids and {} or nil, self.prefix
  while true do
    if job.renew_ms and isolation.is_due(job) then return isolation.MORE end
    local offset, key, value, timestamp, headers = next_record(reader)
    if offset and self.pace then turn.pace(job, record_size(key, value, headers)) end
    if job.is_over then return interrupted() end
    if not offset then return key == nil or nil, key, value end
    if last and offset == last.offset and differs(last, key, value, timestamp) then
      return recreated(self)
    end
    local is_wanted = key ~= nil and (not prefix or key:sub(1, #prefix) == prefix)
    if is_wanted and (offset >= position or is_mark) then
      if seen then seen[key] = true end
      local apply = offset >= position and contents.apply or contents.recover
      local deadline = headers and core.deadline(headers)
      local is_applied = apply(job, p, key, value, offset, timestamp, deadline)
      if job.is_over then return interrupted() end
      if not is_applied then return remember_tombstones(job, p) end
    end
    if newest then
      newest.offset, newest.key, newest.value, newest.timestamp = offset, key, value, timestamp
      self.last[p] = newest
    end
  end
end

-- Without callbacks, into a table that has nothing yet.
local function load(job, _, reader)
  local self, values, loaded = job.state, {}, origins.new()
  local rows = origins.rows(loaded, 0)
  local count, last, code = self.log.load(reader, values, rows, loaded.deadlines, loaded)
  if not count then return nil, last, code end
  self.values, self.origins, self.live, self.changes = values, loaded, count, self.changes + count
  self.last[0], self.forgotten_ms = last, math.huge
  return true
end

-- Past the cut may lie the successor of a record that compaction or retention has removed. If the
-- log reports that, the table reads on, and `publish` starts the round again.
local function read(job, p, from, is_mark, consume)
  local self = job.state
  local to = not (job.needs_successors and self.log.reports_compaction) and job.cut[p + 1] or nil
  local reader, message, code = sync.reader(job, p, from, to, is_mark)
  if not reader then return nil, message, code end
  job.reader = reader
  local done, position
  done, message, code = isolation.run(job, consume, p, reader, is_mark)
  if done then position, message, code = reader:position() end
  if to and position == to then job.log_end = to end
  job.reader, job.needs_successors = nil, true -- Only removed records lead to another read.
  reader:close()
  if job.is_over then return interrupted() end
  if done == false then return false end
  if not position then return nil, message, code end
  self.positions[p], self.unsaved = math.max(position, self.positions[p] or 0), true
  return true
end

---@param job table
---@param p integer
---@return sediment.table.place
function follower.place(job, p)
  local self = job.state
  return {
    position = self.starts[p] and self.positions[p], checked = self.checked[p],
    start = self.starts[p], is_empty = false,
    read_at = self.read_at[p], kept_since = self.kept_since[p],
  }
end

local function has_callbacks(self)
  return not not (self.decode or self.on_change or self.queues or self.indexes)
end

local function can_load(self)
  if has_callbacks(self) or self.pace or self.prefix or not self.log.load then return false end
  return self.live == 0 and self.partitions == 1 and not next(self.versions)
end

---@param job table
---@param p integer
---@param bounds sediment.table.bounds
---@param why string
---@return boolean?, string?, string?
function follower.rebuild(job, p, bounds, why)
  local self = job.state
  if job.is_over then return interrupted() end
  if why == "ahead" and not self.log.knows_topic_ids then return recreated(self) end
  self.starts[p], self.kept_since[p], self.floors[p] = nil, nil, bounds.purge_floor
  if (self.positions[p] or 0) > bounds.log_end then self.positions[p] = nil end
  if self.saved then table_snapshot.recall_all(self) end
  if job.is_over then return interrupted() end
  local is_new = origins.rows(self.origins, p).size == 0 and not next(self.versions)
  self.seen[p], self.unsaved = not is_new and not can_load(self) and {} or nil, true
  -- A mark takes memory for all keys, so a table of a prefix starts with an ordinary read.
  local is_mark = not (self.prefix and is_new and not self.positions[p]) or has_callbacks(self)
  job.needs_successors = true
  local consume = can_load(self) and load or apply_all
  local done, message, code = read(job, p, bounds.start, is_mark, consume)
  if not done then return done, message, code end
  -- The mark has not seen the values that a purged tombstone deleted, so it has missed nothing.
  self.starts[p] = bounds.start
  self.checked[p] = is_mark and self.positions[p] or math.max(bounds.start, bounds.purge_floor + 1)
  job.start, job.log_end = bounds.start, bounds.log_end
  return true
end

--- A log start that moves during the update is left to the next one, since a key may have a newer
--- record than the table has read. It counts at once if the table has missed records by it.
---@param job table
---@param p integer
---@param bounds sediment.table.bounds
---@return boolean?, string?, string?
function follower.advance(job, p, bounds)
  local self = job.state
  if job.is_over then return interrupted() end
  local has_missed = bounds.start > self.positions[p] or bounds.purge_floor >= self.checked[p]
  if has_missed or not job.start then job.start = bounds.start end
  self.positions[p], self.checked[p] = math.max(self.positions[p], bounds.start), bounds.checked
  return true
end

--- A cluster knows topics by name only, so the last record is read again and compared.
---@param job table
---@param p integer
---@param bounds sediment.table.bounds
---@return boolean?, string?, string?
function follower.read(job, p, bounds)
  local self = job.state
  local last = self.last[p]
  local from = last and last.offset >= bounds.start and last.offset or self.positions[p]
  job.log_end = bounds.log_end
  if bounds.start > self.starts[p] then job.needs_successors = true end
  if last then self.verified_ms = core.monotonic_ms() end
  return read(job, p, from, false, apply_all)
end

local function prune(job, p, is_gone)
  for key, list in pairs(job.state.versions) do
    local version = versions.find(list, p)
    if version and is_gone(key, version) then contents.drop(job, key, p) end
  end
end

local function sweep(job, p)
  local self = job.state
  local seen = self.seen[p]
  for _, key in origins.each(self.origins, self.values, p) do
    if not seen[key] and not self.versions[key] then contents.drop(job, key, p) end
    if job.is_over then return end
  end
  prune(job, p, function(key, version)
    return not seen[key] or versions.is_expired(version, 0, self.floors[p] or -1)
  end)
  self.seen[p] = nil
end

-- Keys from a version 1 snapshot have no offsets until the table is rebuilt.
local function lacks_offsets(self, p)
  local iterator, _, first = origins.each(self.origins, self.values, p, 0)
  return self.origin == "snapshot" and iterator(nil, first) ~= nil
end

local function expire(job, p, start, floor)
  local self = job.state
  if start > self.starts[p] then
    if self.saved then table_snapshot.recall_all(self) end
    if job.is_over then return true end
    if lacks_offsets(self, p) then
      self.starts[p] = nil
      return false
    end
    for _, key in origins.each(self.origins, self.values, p, start) do
      if not self.versions[key] then contents.drop(job, key, p) end
      if job.is_over then return true end
    end
  end
  prune(job, p, function(_, version) return versions.is_expired(version, start, floor) end)
  self.unsaved = self.unsaved or start > self.starts[p]
  self.starts[p], self.floors[p] = math.max(start, self.starts[p]), floor
  return true
end

local function must_verify(self, p)
  return self.last[p] and core.monotonic_ms() - self.verified_ms >= VERIFY_MS
end

---@param job table
---@param p integer
---@param bounds sediment.table.bounds
---@param began_ms integer
---@return boolean?, string?, string?
function follower.finish(job, p, bounds, began_ms)
  local self = job.state
  if must_verify(self, p) then -- A recreated topic may have as many records as the old one.
    local done, message, code = follower.read(job, p, bounds)
    if not done then return done, message, code end
  end
  -- What lies past the position, such as an open transaction, is not to be waited for.
  local log_end = job.cut.log_ends and job.cut.log_ends[p + 1] or job.log_end
  self.ends[p] = math.max(self.positions[p], log_end)
  self.read_at[p] = job.cut.taken_ms or began_ms
  if self.seen[p] then isolation.run(job, sweep, p) end
  local has_moved = job.start > self.starts[p] or bounds.purge_floor ~= self.floors[p]
  local done = job.is_over or not has_moved
    or isolation.run(job, expire, p, job.start, bounds.purge_floor)
  local has_lost = done and not job.is_over and reclaimed.has_any(job, p, bounds.purge_floor)
  if job.is_over then return interrupted() end
  if has_lost then self.starts[p] = nil end
  return done and not has_lost
end

-- No position counts in another topic.
local function forget_topic(job, count)
  local self = job.state
  if self.saved then table_snapshot.recall_all(self) end
  for p = count, self.partitions - 1 do
    if job.is_over then return end
    self.seen[p] = {}
    isolation.run(job, sweep, p)
  end
  if job.is_over then return end
  self.positions, self.starts, self.ends, self.last = {}, {}, {}, {}
  self.home, self.forgotten_ms, self.was_deleted, self.searches = true, -math.huge, false, false
end

function follower.begin(job, count)
  local self = job.state
  if not job.is_over and table_snapshot.is_of_other_topic(self, count) then
    forget_topic(job, count)
  end
  if job.is_over then return interrupted() end
  if self.home == true then -- The table has read nothing yet.
    self.home = { partitioner = self.log.partitioner(self.topic), partitions = count }
  end
  self.partitions, job.unread = count, nil
  return true
end

function follower.cut(job, count)
  local self = job.state
  local shown = (self.before or self).positions
  local cut, message, code = self.log.cut(self, count, function(p) return shown[p] end, true)
  if job.is_over then return interrupted() end
  return cut, message, code
end

function follower.enter(job)
  job.start, job.log_end, job.needs_successors = nil, 0, false
  return true
end

function follower.publish(job)
  local self = job.state
  for i, offset in ipairs(job.cut) do
    if self.positions[i - 1] > offset then return false end -- It may have part of a transaction.
  end
  if next(self.unsettled) then
    local done, message, code = isolation.run(job, contents.settle)
    if job.is_over then return interrupted() end
    if not done then return done, message, code end
  end
  assert(not job.is_over, "only the holder of the turn may publish")
  self.before = false
  return true
end

function follower.conclude(job, done, message, code)
  if done == false and job.state.closed then return backend.closed() end
  return done, message, code
end

--- Reads all partitions, and returns the number of changes.
---@param job table
---@return integer?, string?, string?
local function update(job)
  local self = job.state
  if self.time then return 0 end
  local before, summary = self.changes, self.log.bounds_sum(self.topic) or false
  local is_current = summary and summary == self.summary
  if is_current and not (self.searches and reclaimed.is_due(self)) then return 0 end
  self.summary = false
  published.retain(self, has_callbacks(self) or self.pace ~= false or self.log.waits_on_network)
  local ok, done, message, code = pcall(run_round, job, follower)
  if not (job.is_over or ok and done) then published.after_failure(self, not ok) end
  if not ok then error(done, 0) end
  if not done and self.life.closed and not self.closed then return backend.closed() end
  if done then self.summary = summary end
  if done and table_snapshot.is_due(self) then table_snapshot.save_due(self) end
  if done or self.closed then return self.changes - before end
  self.was_deleted = self.was_deleted or code == "unknown_topic"
  return nil, message, code
end

return update
