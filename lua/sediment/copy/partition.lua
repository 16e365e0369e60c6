-- Copying one partition. What it has come to is `state` (journal.lua).
local core = require "sediment.core"
local crash_points = require "sediment.base.crash_points"
local batches = require "sediment.copy.batches"
local deletions = require "sediment.copy.missed_deletions"
local errors = require "sediment.base.errors"
local target_expiries = require "sediment.copy.target_expiries"
local source_check = require "sediment.copy.source_check"
local Journal = require "sediment.copy.journal"
local reader = require "sediment.copy.reader"
local exact_time = require("sediment.base.times").exact

local fail, must = errors.fail, errors.must

local Partition = {}
Partition.__index = Partition

local CHUNK_RECORDS, CHUNK_BYTES = 5000, 4 * 1024 * 1024       -- noted in the journal at once, and so made durable at once
local LOCAL_CHUNK_BYTES = 16 * 1024 * 1024                     -- for a local target, chunks double in size up to this
local FLUSH_BATCHES = 32

local buffer = core.buffer()              -- the current chunk; partitions are copied one at a time

--- Of partition `p` of both; `times`: whether the target keeps the timestamps that it is given; `config`: of the target's topic.
function Partition.new(source, target, journal, p, times, config)
  return setmetatable({
    source = source, target = target, journal = journal, p = p, times = times, config = config, chunk_records = CHUNK_RECORDS,
  }, Partition)
end

local function named(self) return ("%s-%d"):format(self.source.name, self.p) end

-- ------------------------------------------------------------------------------------------------------------------------- beginning

local NOT_EMPTY = "partition %d of '%s' in the target has records that were not copied there: copy to an empty topic. " ..
  "If an earlier copy wrote them, its progress in group '%s' has expired or was deleted"

local function begin_anew(self)
  local start, log_end, first = self.target:earliest(self.p), self.target:latest(self.p), self.source:earliest(self.p)
  if start ~= log_end then
    self.has_foreign = true
    fail("exists", NOT_EMPTY, self.p, self.target.name, self.journal.group)
  end
  self.state = { topic = self.source.name, first = first, base = log_end, from = first, at = log_end, count = 0, digest = ("0"):rep(16),
                 times = self.times, runs = {}, deleted = 0, checked = math.max(first, (self.source:purge_floor(self.p) or -1) + 1) }
  self.is_new = true
end

local function length(runs)
  local n = 0
  for _, run in ipairs(runs) do n = n + run[2] end
  return n
end

-- How many records were to be appended next.
local function announced(s) return s.deleting or length(s.runs) end

local SOMEBODY = ": another producer writes to it; delete the topic and copy again, or copy to another topic"

local function foreign(self, log_end)
  if log_end < self.state.at then
    fail("exists", "partition %d of '%s' in the target ends at offset %.0f, the copy at %.0f: it has lost records",
      self.p, self.target.name, log_end, self.state.at)
  end
  self.has_foreign = true
  fail("exists", "partition %d of '%s' in the target has records up to offset %.0f that were not copied there" .. SOMEBODY,
    self.p, self.target.name, log_end)
end

-- The last record of the target at or above an offset; nil alone: none.
local function last_record(self, from, log_end)
  local last
  for offset in self.target:records(self.p, from, log_end) do last = offset end
  return last
end

-- How many of the records that were to be copied next have arrived. On a cluster the offsets tell. Here the log goes on at a higher offset
-- when the power was lost, so the last record tells; unless retention has let go of all of them.
local function arrived(self, log_end)
  local s = self.state
  if log_end > s.at and target_expiries.are_possible(self) then
    local n, tombstones = target_expiries.count_arrived(self, log_end)
    -- Tombstones that were purged since have left only their offsets.
    s.deleted = s.deleted + math.max(tombstones, self.target:may_compact(self.p) and log_end - s.at - n or 0)
    return n
  end
  local most = announced(s)
  local start = self.target:earliest(self.p)
  if self.target.is_cluster or log_end == s.at or (start == log_end and log_end <= s.at + most) then return log_end - s.at end
  local last = last_record(self, math.max(s.at, start), log_end)
  return last and last + 1 - s.at or 0
end

-- The first `n` offsets of runs, as runs; and what is behind them.
local function head(runs, n)
  local list, next_offset = {}, nil
  for _, run in ipairs(runs) do
    if n == 0 then break end
    local take = math.min(n, run[2])
    list[#list + 1] = { run[1], take }
    n, next_offset = n - take, run[1] + take
  end
  return list, next_offset
end

-- The digest with the records of these runs, read once more: those of a chunk that was cut short. "unknown": compaction has taken some of
-- them from the source meanwhile, so that only comparing can tell (compare/).
local function digest_of(self, runs)
  local list, at, want = {}, 1, 0
  local last = runs[#runs]
  for offset, key, value, timestamp, headers in self.source:records(self.p, runs[1][1], last[1] + last[2]) do
    local run = runs[at]
    if offset ~= run[1] + want then return "unknown" end
    want = want + 1
    if want == run[2] then at, want = at + 1, 0 end
    list[#list + 1] = { key = key, value = value, timestamp = timestamp, headers = headers }
  end
  return at > #runs and core.digest(self.state.digest, list, self.times) or "unknown"
end

-- Goes on behind the first n of the runs.
local function advance(self, n)
  local s = self.state
  if s.deleting then
    s.deleted, s.at = s.deleted + n, s.at + n
  elseif n > 0 then
    local runs, next_offset = head(s.runs, n)
    if s.digest ~= "unknown" then s.digest = n == length(s.runs) and s.after or digest_of(self, runs) end
    for _, run in ipairs(runs) do
      if run[1] <= s.checked then s.checked = math.max(s.checked, run[1] + run[2]) end
    end
    s.count, s.from, s.at, s.last = s.count + n, next_offset, s.at + n, nil
  end
  s.runs, s.after, s.deleting = {}, nil, nil
end

local function check_source(self)
  local from = self.state.from
  local start, log_end = self.source:earliest(self.p), self.source:latest(self.p, from)
  if start > from then
    fail("offset_out_of_range", "%s: it is copied up to offset %.0f, but the source now starts at %.0f: the records in between are lost",
      named(self), from, start)
  end
  if log_end < from then
    fail("offset_out_of_range", "%s: it is copied up to offset %.0f, but the source ends at %.0f: the source was replaced or truncated",
      named(self), from, log_end)
  end
end

-- Where the target ends, and how many have arrived of those that were to be copied next.
local function count_arrived(self)
  local s = self.state
  local log_end = self.target:settled(self.p, s.at, s.at + announced(s))
  return log_end, arrived(self, log_end)
end

local LOOKS, LOOK_MS = 12, 500            -- how often, and how long, a cluster is asked for what was noted last

-- What the journal has, and where the target ends; how many have arrived. A broker that has just come back may answer with what was noted
-- before the last time. Then there is more than that tells of, since what comes next is noted when all before has arrived, and the broker
-- is asked again; if all of it is there, and no more, both say the same. Returns nil if nothing was noted.
local function look(self)
  local log_end, n
  for i = 1, self.target.is_cluster and LOOKS or 1 do
    if i > 1 then self.target.topic:wait(log_end, LOOK_MS, self.p) end
    self.state = self.journal:read(self.p)
    if self.state then log_end, n = count_arrived(self) else log_end = self.target:latest(self.p) end
    if self.state and n <= announced(self.state) or log_end == 0 then break end
  end
  return self.state and log_end, n
end

local function go_on(self, log_end, n)
  local s = self.state
  if s.topic ~= self.source.name then fail("exists", "topic '%s' of the target holds a copy of '%s'", self.target.name, s.topic) end
  if s.times ~= self.times then
    fail("policy", "topic '%s' of the target: message.timestamp.type was changed since the copy began", self.target.name)
  end
  if n > announced(s) or n < 0 then foreign(self, log_end) end
  advance(self, n)
  s.at = log_end
  if s.count == 0 and s.id and s.id ~= self.source:id() then return begin_anew(self) end
  check_source(self)
  source_check.check(self)
end

--- Finds out where it goes on, and that it can. It ends where the source ends now.
function Partition:begin()
  local log_end, n = look(self)
  if log_end then go_on(self, log_end, n) else begin_anew(self) end
  self.log_end = self.source:latest(self.p, self.state.from)
  self.position, self.state.id = self.state.from, self.source:id()
  self.state.origin = self.source:origin()
end

--- How many offsets are ahead.
function Partition:lag() return math.max(0, self.log_end - self.position) end

-- --------------------------------------------------------------------------------------------------------------------------- reading

local function note_offset(chunk, offset)
  local run = chunk.runs[#chunk.runs]
  if run and offset == run[1] + run[2] then run[2] = run[2] + 1
  else
    -- The one before has its length now, and so its text.
    chunk.text = chunk.text + #Journal.run_text({ chunk.last, run and run[2] or 0 }, chunk.before) + 1
    chunk.runs[#chunk.runs + 1] = { offset, 1 }
    chunk.before = chunk.last
  end
  chunk.last = offset
end

local LONGEST_RUN = 36                    -- of two numbers up to 2^53, with what is between

-- Adds the offsets of the buffer's new records to the runs.
local function note_offsets(self, chunk)
  local first, last = chunk.count + 1, #buffer
  if first > last then return end
  local last_offset = buffer:offset(last)
  local is_dense = last_offset - buffer:offset(first) == last - first
  for i = first, is_dense and first or last do note_offset(chunk, buffer:offset(i)) end
  local run = chunk.runs[#chunk.runs]
  run[2], chunk.last, chunk.count, self.position = last_offset + 1 - run[1], last_offset, last, last_offset + 1
end

local function fill(self, chunk)
  self.read = self.read or reader.filler(self.source, self.p, self.position, self.log_end)
  local bytes_left = self.target.is_cluster and CHUNK_BYTES or LOCAL_CHUNK_BYTES
  while true do
    -- Each record may begin a run, whose text must fit into the journal.
    local room = math.min(self.chunk_records - chunk.count, math.floor((Journal.RUNS_MOST - chunk.text) / LONGEST_RUN) - 2)
    if room <= 0 or bytes_left <= 0 then return end
    local count, bytes = self.read(buffer, room, bytes_left)
    if count == 0 then break end
    note_offsets(self, chunk)
    bytes_left = bytes_left - bytes
  end
  self.position = self.log_end
end

-- The next records, in the buffer. What stands before damage is copied, and the next call meets the damage again.
local function read_chunk(self)
  local from = self.state.from
  local chunk = { count = 0, runs = {}, text = 0, last = from, before = from }
  buffer:clear()
  local _, message, code = errors.catch(fill, self, chunk)
  if not message then return chunk end
  self.read = nil
  note_offsets(self, chunk)
  if chunk.count > 0 then return chunk end
  fail(code, "%s: %s", named(self), message)
end

-- Retention may pass a copy that is slower; then some of what was to be read is not there any more, and the gap says nothing of why.
local function check_gaps(self, chunk)
  local start, first = self.source:earliest(self.p), chunk.runs[1]
  local end_of_it = first and first[1] == self.state.from and first[1] + first[2] or self.state.from
  if start <= end_of_it then return end
  fail("offset_out_of_range", "%s: the source has deleted records up to offset %.0f, but only those up to %.0f are copied",
    named(self), start, end_of_it)
end

-- -------------------------------------------------------------------------------------------------------------------------- appending

local function unexpected(self, first)
  fail("exists", "partition %d of '%s' in the target: a record was written at the unexpected offset %.0f" .. SOMEBODY,
    self.p, self.target.name, first)
end

-- Whether the record with this index may be at that offset of the target: it may have appended tombstones of its own.
local function is_in_place(self, index, offset)
  local s = self.state
  local at = s.at + index - 1
  if offset == at then return true end
  if not errors.catch(target_expiries.fill, self, at, offset) then return false end
  s.at, s.deleted = s.at + offset - at, s.deleted + offset - at
  return true
end

-- Those that one record of a batch may be the reason for.
local PICKY = { too_large = true, invalid_record = true, invalid_timestamp = true, unsupported = true }

-- `records`: the same as tables, for a cluster.
local function send(self, from, to, records, compresses)
  if not records then return buffer:append(from, to, self.target.topic, self.p, compresses) end
  return self.target.topic:append_batch(records, { partition = self.p, compression = compresses and buffer:codec() or nil })
end

local function append_one(self, i)
  local record, first, message, code = buffer:record(i), nil, nil, nil
  record.offset, record.timestamp = nil, exact_time(record.timestamp)
  if buffer:codec() then first, message, code = send(self, i, i, self.target.is_cluster and { record }, true) end
  -- A codec can make a record larger, and a cluster's client may lack it.
  if not first and (not code or PICKY[code]) then
    local options = { partition = self.p, timestamp = record.timestamp, headers = record.headers }
    first, message, code = self.target.topic:append(record.key, record.value, options)
  end
  if not first then fail(code, "%s@%.0f cannot be copied: %s", named(self), buffer:offset(i), message) end
  if not is_in_place(self, i, first) then unexpected(self, first) end
end

local IN_PART = "partition %d of '%s' in the target rejected some records and accepted others; its configs may have changed, " ..
  "or another producer writes to it: delete the topic and copy again"

-- A batch that was refused, one record after the other: those before the one that is the reason are copied, and it is named.
local function append_each(self, from, to)
  local log_end = self.target:latest(self.p, self.state.at + from - 1)
  if not is_in_place(self, from, log_end) then fail("exists", IN_PART, self.p, self.target.name) end
  for i = from, to do append_one(self, i) end
end

local function append_batch(self, from, to, records)
  local first, last, code = send(self, from, to, records, true)
  if not first and PICKY[code] then return append_each(self, from, to) end
  if not first then fail(code, "%s: %s", named(self), last) end
  if not is_in_place(self, from, first) then unexpected(self, first) end
  if last ~= first + to - from then unexpected(self, last) end
end

local TRIES = 5                           -- in a row without a record that arrives

-- A broker that comes back would take old records a second time, so nothing is sent again when a connection is lost (sdk_never_resend):
-- the end of the log tells the last of a batch that has arrived.
local function last_arrived(self, from, to)
  local at = self.state.at
  local log_end = self.target:settled(self.p, at + from - 1, at + to)
  if log_end < at + from - 1 or log_end > at + to then unexpected(self, log_end) end
  return log_end - at
end

local function append_all(self, chunk)
  local from, tries, appended = 1, 0, 0
  while from <= chunk.count do
    crash_points.reach "copy.batch"
    local to, records = batches.last(buffer, from, self.config, self.target.is_cluster)
    local _, message, code = errors.catch(append_batch, self, from, to, records)
    if code == "unavailable" and tries < TRIES then
      to = last_arrived(self, from, to)
    elseif code then
      fail(code, message)
    end
    appended = appended + 1
    -- The disk works while the rest is appended and the next chunk is read.
    local flushes = not self.target.is_cluster and (appended % FLUSH_BATCHES == 0 or to == chunk.count)
    if flushes then core.flush_begin(self.target.topic, self.p) end
    from, tries = to + 1, to < from and tries + 1 or 0
  end
end

-- The journal must not get ahead of what is durable in the target.
local function write_journal(self)
  must(self.target.topic:flush(self.p))
  self.journal:write(self.p, self.state)
end

local function copy_chunk(self, chunk)
  if self.before_write then must(self.before_write(buffer)) end
  local has_key_expiry = self.config["key.expiry"] or self.source_config and self.source_config["key.expiry"]
  self.expects_unmarked = self.expects_unmarked or target_expiries.expect_unmarked(self.source, self.target, self.p, buffer, has_key_expiry)
  local s = self.state
  s.runs = chunk.runs
  reader.choose_codec(buffer, self.source_config, self.source.is_cluster)
  s.after = s.digest == "unknown" and s.digest or core.digest(s.digest, buffer, self.times)
  write_journal(self)
  append_all(self, chunk)
  if not self.target.is_cluster then self.chunk_records = 2 * math.max(chunk.count, CHUNK_RECORDS) end
  advance(self, chunk.count)
  s.last = core.digest("", { buffer:record(chunk.count) }, self.times)
end

-- Appends tombstones for the deletions that the copy has missed, announced in the journal like other records.
local function delete_missed(self)
  local s, missed = self.state, deletions.find(self)
  for first = 1, #missed, CHUNK_RECORDS do
    buffer:clear()
    for i = first, math.min(#missed, first + CHUNK_RECORDS - 1) do
      buffer:add(s.from, missed[i].key, nil, missed[i].timestamp, missed[i].headers)
    end
    s.deleting = #buffer
    write_journal(self)
    append_all(self, { count = #buffer })
    advance(self, #buffer)
  end
  buffer:clear()
  s.checked, self.missed = math.max(s.checked, s.from), #missed
  write_journal(self)
end

--- Copies the next records. Returns them in a record buffer, which is empty at the end and valid until the next call.
function Partition:step()
  local chunk = read_chunk(self)
  check_gaps(self, chunk)
  if chunk.count > 0 then copy_chunk(self, chunk) else delete_missed(self) end
  return buffer
end

return Partition
