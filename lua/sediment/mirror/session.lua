-- A mirror's work while both sides respond. After a failure the engine starts a new session, which
-- reads the progress again, so no outcome is guessed.
--
-- A *pass* mirrors all partitions up to the log ends that it has found at its start. It takes one
-- or more *steps*, each of which commits one *chunk* of records together with the progress.
local Chunk = require "sediment.mirror.target.chunk"
local Progress = require "sediment.mirror.progress"
local RecordSender = require "sediment.mirror.records.sender"
local RowSender = require "sediment.mirror.rows.sender"
local SourceCheck = require "sediment.mirror.progress.source_check"
local TargetCheck = require "sediment.mirror.progress.target_check"
local core = require "sediment.core"
local crash_points = require "sediment.base.crash_points"
local dead_letters = require "sediment.mirror.target.dead_letters"
local errors = require "sediment.base.errors"
local formats = require "sediment.copy.formats"
local resume = require "sediment.mirror.progress.resume"
local stops = require "sediment.mirror.progress.stops"

local must = errors.must

local READ_BYTES, NO_LIMIT = 256 * 1024, 2 ^ 30
local REFRESH_MS, REFRESH_POLLS = 2000, 4 -- The pauses between polls grow with the partitions.
local IDLE_SAVE_MS = 60000
local PASS_BYTES = 12 * 1024 * 1024 -- A local transaction has at most 16 MiB.
local FAST_LINK_BYTES = 1024 * 1024 -- The engine allows smaller chunks only after a slow commit.
local LOST = "offsets %.0f to %.0f of %s-%d were deleted before they were mirrored"
local SPLIT = "the source's transactions keep overlapping, so the target may show parts of them"
-- The failures that one record can cause.
local REJECTIONS = {
  too_large = true, invalid_record = true, invalid_timestamp = true, unsupported = true,
}

--- What the engine gives a session.
---@class sediment.mirror.context
---@field settings sediment.mirror.settings
---@field source sediment.mirror.source
---@field target sediment.mirror.target
---@field hidden sediment.mirror.source.hidden_records
---@field sent_before integer how many records the status says that this target has received
---@field notify sediment.notify
---@field warn fun(name: string, message: string?) sets a warning, or ends it
---@field sleep fun(ms: integer)
---@field pace fun(bytes: integer) lets other coroutines run during long work

---@class sediment.mirror.session: sediment.mirror.context
---@field source_check sediment.mirror.source_check
---@field target_check sediment.mirror.target_check
---@field sender sediment.mirror.records.sender|sediment.mirror.rows.sender
---@field rows? sediment.mirror.rows of a row mirror
---@field records any the record buffer that is read into
---@field chunk sediment.mirror.target.chunk
---@field first_record? table of the chunk, as it is in the source
---@field oldest_ms? integer its timestamp
---@field max_records integer in a chunk; it shrinks to find a rejected one
---@field notices string[] to log once the chunk is committed
---@field stops sediment.mirror.stop[] that it has found, and not yet checked
---@field progress sediment.mirror.progress ahead of the target by the chunk
---@field saved_text string the progress of the last commit
---@field is_changed? boolean the progress must be saved even without records
---@field is_unseen? boolean readers may not see the last commit yet
---@field is_unsynced? boolean nor is it durable
---@field ends? integer[] of the current or last pass
---@field partition? integer that the pass has reached; nil between passes
---@field is_waiting? boolean the pass must wait for a transaction, or for another partition
---@field is_caught_up? boolean the last pass took one step
---@field is_awaited? boolean a caller waits for the end of the pass
---@field has_formats? boolean the target has been offered the formats of the source
---@field is_fatal? boolean its failure must stop the mirror
---@field moved_ms integer when it last sent records, by the wall clock
---@field refreshed_ms number when the configs and the target were last checked
---@field stepped_ms number when the last step has ended
---@field pause_ms integer the engine's pause before the next step
local Session = {}
Session.__index = Session

---@param context sediment.mirror.context
---@return sediment.mirror.session
function Session.new(context)
  local self = setmetatable(context, Session) --[[@as sediment.mirror.session]]
  self.chunk, self.records, self.notices = Chunk.new(), core.buffer(), {}
  self.max_records, self.pause_ms, self.stops = NO_LIMIT, 0, {}
  self.source_check = SourceCheck.new(self)
  self.target_check = TargetCheck.new(self.target)
  self.sender = self.settings.changelog and RowSender.new(self) or RecordSender.new(self)
  self.moved_ms = core.wall_ms()
  self.refreshed_ms = core.monotonic_ms()
  self.stepped_ms = self.refreshed_ms
  return self
end

local function has_partitions_left(self)
  return self.partition ~= nil and self.partition < #self.ends
end

-- ---- committing ----

-- Exchanges what the progress says of the target. A second call takes that back.
local function swap_sent(progress, expected)
  for p, sent in pairs(expected) do
    local part = progress.partitions[p]
    if part then
      part.sent, sent.offset = sent.offset, part.sent
      part.sent_digest, sent.digest = sent.digest, part.sent_digest
    end
  end
end

local function clear_chunk(self, is_committed)
  self.chunk:clear()
  self.sender:end_chunk(is_committed)
end

-- Commits the chunk and the progress. Returns the message and the code if the target has rejected
-- a record, and raises every other failure.
local function try_commit(self)
  local target, chunk = self.target, self.chunk
  local expected, bytes = self.target_check:expect(chunk), chunk.bytes
  swap_sent(self.progress, expected)
  local text = Progress.encode(self.progress)
  target.progress_topic:put(chunk, "", text)
  -- A local source deletes what is mirrored. A cluster keeps it, so the end of the pass can sync.
  self.is_unsynced = self.source.is_cluster and has_partitions_left(self)
  crash_points.reach "mirror.commit"
  local written, message, code, is_unknown = target:commit(chunk, self.is_awaited, self.is_unsynced)
  if not written then
    if is_unknown or not REJECTIONS[code] then errors.fail(code, message) end
    clear_chunk(self, false)
    swap_sent(self.progress, expected)
    return message, code
  end

  crash_points.reach "mirror.committed"
  clear_chunk(self, true)
  self.target_check:committed(written, expected)
  self.saved_text, self.saved_ms, self.is_changed = text, core.monotonic_ms(), false
  self.is_unseen = target.is_cluster and not self.is_awaited
  for _, notice in ipairs(self.notices) do self.notify(notice) end
  self.notices = {}
  -- The offset of a record is known only now, so it takes a commit of its own.
  if self.target_check:choose_position(self.progress, written, bytes) then self:commit() end
end

--- Commits the chunk and the progress.
function Session:commit()
  local message, code = try_commit(self)
  if code then errors.fail(code, message) end
end

local function send_dead_letter(self, message, code)
  if self.settings.dead_letter then
    dead_letters.add(self, self.first_record, message)
    local rejection = try_commit(self)
    if not rejection then return end
    message = "so did its dead letter: " .. rejection
  end
  self.is_fatal = true
  errors.fail(code, "the target rejected %s: %s", dead_letters.origin(self.first_record), message)
end

-- The target does not say which record it has rejected, so the chunk is halved until it is one.
local function commit_chunk(self, first_partition)
  local count = self.chunk.count
  local message, code = try_commit(self)
  if code and count == 0 then errors.fail(code, message) end
  if code and count > 1 then
    self.source:stop_reading()
    self.progress, self.notices = Progress.decode(self.saved_text), {}
    self.partition, self.max_records = first_partition, math.floor(count / 2)
    return
  end
  if code then send_dead_letter(self, message, code) end
  if count >= self.max_records then self.max_records = math.min(2 * count, NO_LIMIT) end
end

--- Returns false while the progress cannot be read yet.
---@return boolean
function Session:begin()
  local progress_topic = self.target.progress_topic
  if not progress_topic:is_ready() then return false end
  local text = progress_topic:get ""
  self.progress, self.saved_ms = resume.progress(self, text), core.monotonic_ms()
  self.target.copied = Progress.copied(self.progress)
  self.sender:begin()
  stops.check(self)
  self.saved_text = Progress.encode(self.progress)
  if self.saved_text ~= text then self:commit() end
  return true
end

-- ---- reading ----

local function fail_changed(self)
  errors.fail("resync", "topic '%s' of the source has changed", self.source.log.name)
end

--- Moves the progress past the records that the source has deleted.
---@param p integer
---@param log_start integer
function Session:skip_lost(p, log_start)
  local progress, source = self.progress, self.source
  local part = progress.partitions[p]
  if source.has_retention then
    progress.lost = progress.lost + log_start - part.offset
    table.insert(self.notices, LOST:format(part.offset, log_start - 1, source.log.name, p))
  end
  if source.is_compacted then Progress.request_key_comparison(progress) end
  part.offset, self.is_changed = log_start, true
end

--- Reads a partition's next records into `self.records`. Returns their size, and whether that
--- partition is read to the end of the pass. Returns nil if it has skipped lost records instead.
---@param p integer
---@param max_bytes integer
---@return integer?, boolean?
function Session:read(p, max_bytes)
  local part = self.progress.partitions[p]
  local offset, max_records = part.offset, self.max_records - self.chunk.count
  self.records:clear()
  local read = self.source:read(p, part, self.ends[p + 1], self.records, max_records,
    math.min(max_bytes, READ_BYTES))
  if read.lost_until then
    if self.rows then fail_changed(self) end -- The next session begins by checking for that.
    self:skip_lost(p, read.lost_until)
    return nil
  end
  if read.is_unverified then Progress.doubt_source(self.progress) end
  if read.may_have_missed then Progress.request_key_comparison(self.progress) end
  if part.offset > offset then self.is_changed = true end
  return read.bytes, read.is_at_end
end

--- Call before the records that were read are added to the chunk.
---@param p integer
function Session:note_first_record(p)
  if self.chunk.count > 0 then return end
  local record = self.records:record(1, self.source.log.name, p)
  self.first_record = record
  self.oldest_ms = record.timestamp >= 0 and record.timestamp or nil
end

local function is_chunk_full(self, max_bytes)
  local chunk = self.chunk
  return chunk.is_full or chunk.count >= self.max_records or chunk.bytes >= max_bytes
end

local function fill_chunk(self, max_bytes)
  while has_partitions_left(self) and not is_chunk_full(self, max_bytes) do
    local p = self.partition
    local part = self.progress.partitions[p]
    local is_at_end = part.offset >= self.ends[p + 1]
    if is_at_end or self.sender:add(p, max_bytes - self.chunk.bytes) then
      self.source:stop_reading()
      if not self.is_waiting then part.read_ms = self.pass_began_ms end
      self.partition = p + 1
    end
  end
end

-- ---- passes ----

-- An open store outlives its directory. Opening the path again could disturb a restore.
local function check_directory(self, log)
  if log.is_cluster then return end
  local done, message, code = core.check_in_place(log.topic)
  self.is_fatal = code == "io"
  must(done, message, code)
end

local function refresh_if_due(self)
  local interval_ms, now = REFRESH_MS, core.monotonic_ms()
  if self.source.is_cluster and not self.is_awaited then
    interval_ms = math.max(interval_ms, REFRESH_POLLS * self.pause_ms)
  end
  if now - self.refreshed_ms < interval_ms then return end
  self.refreshed_ms = now
  self.source:refresh(self.is_awaited)
  self.target_check:check(self.progress)
  local has_lost_partitions = self.progress.partitions[self.source.count] ~= nil
  if has_lost_partitions then fail_changed(self) end
end

-- `load` declares before it writes, so the formats are final once a pass has a record.
local function inherit_formats(self, ends)
  if self.has_formats then return end
  local has_records = false
  for _, log_end in ipairs(ends) do has_records = has_records or log_end > 0 end
  if not has_records then return end
  local declared = self.settings.source_formats
  if self.settings.changelog then
    formats.check_rows(self.target.log)
  else
    formats.inherit(self.source.log, self.target.log, declared and { declared.value, declared.key })
  end
  self.has_formats = true
end

local function begin_pass(self)
  local source, partitions = self.source, self.progress.partitions
  check_directory(self, source.log)
  check_directory(self, self.target.log)
  refresh_if_due(self)
  if self.is_awaited then self.target_check:check_id() end

  self.pass_began_ms = core.wall_ms()
  local ends, overlap = source:ends(self.progress, self.hidden)
  self.ends, self.partition, self.is_waiting = ends, 0, overlap == "waiting"
  if overlap == "split" then self.warn("split", SPLIT) end
  self.warn("hidden", self.hidden:warning())
  self.sender:begin_pass()
  if not self.source_check:is_unchanged(ends) then fail_changed(self) end
  stops.check(self)
  inherit_formats(self, ends)

  if partitions[source.count - 1] then return end
  for p = 0, source.count - 1 do partitions[p] = partitions[p] or source:new_partition(p, 0) end
  self:commit()
end

-- Returns whether the target now has all that the source had when the pass began.
local function end_pass(self, bytes)
  self.partition, self.oldest_ms = nil, nil
  if bytes < READ_BYTES then self.chunk:free() end
  local is_complete = not self.is_waiting
  if is_complete and self.progress.reconcile then is_complete = self.sender:reconcile() end
  self.sender:end_pass()
  return is_complete
end

local function must_commit(self)
  if self.chunk.count > 0 or self.is_changed or self.is_unsynced then return true end
  -- A transaction begins only once readers can see the one before it.
  if self.is_awaited and self.is_unseen then return true end

  -- An old `read_ms` would make the next session compare all keys.
  local source = self.source
  if not (source.is_cluster and source.is_compacted) then return false end
  local interval_ms = math.max(IDLE_SAVE_MS, source.config["delete.retention.ms"] / 4)
  return core.monotonic_ms() - self.saved_ms >= interval_ms
end

--- Commits at most one chunk. Returns the size of its records, and whether the target now has all
--- that the source had when the pass began.
---@param max_bytes integer
---@return integer, boolean
function Session:step(max_bytes)
  local is_first = not self.partition
  if is_first then begin_pass(self) end
  local first_partition, began_ms = self.partition, core.monotonic_ms()
  -- Only the end of a pass is known to split no transaction.
  if self.is_caught_up and max_bytes >= FAST_LINK_BYTES then
    max_bytes = math.max(max_bytes, PASS_BYTES)
  end
  fill_chunk(self, max_bytes)
  local bytes, count = self.chunk.bytes, self.chunk.count
  if must_commit(self) then commit_chunk(self, first_partition) end
  if count > 0 then self.moved_ms = core.wall_ms() end

  local is_pass_over, has_events_left = not has_partitions_left(self), self.rows and self.is_waiting
  self.is_caught_up = is_first and is_pass_over and not has_events_left
  self.stepped_ms = core.monotonic_ms()
  self.source_check:postpone(self.stepped_ms - began_ms)
  return bytes, is_pass_over and end_pass(self, bytes)
end

function Session:close()
  self.chunk:free()
  self.records:free()
  if self.target.tbl then self.target.tbl:close() end
end

return Session
