-- A mirror's work while both sides respond. After a failure the engine starts a new session, which
-- reads the progress again, so no outcome is guessed.
--
-- A *pass* mirrors all partitions up to the log ends that it has found at its start.
local Arrivals = require "sediment.mirror.progress.target_check"
local Chunk = require "sediment.mirror.target.chunk"
local RecordSender = require "sediment.mirror.records.sender"
local RowSender = require "sediment.mirror.rows.sender"
local SourceCheck = require "sediment.mirror.progress.source_check"
local core = require "sediment.core"
local crash_points = require "sediment.base.crash_points"
local errors = require "sediment.base.errors"
local letters = require "sediment.mirror.target.dead_letters"
local progress = require "sediment.mirror.progress"
local resume = require "sediment.mirror.progress.resume"

local must = errors.must

local PIECE_BYTES, ANY_COUNT = 256 * 1024, 2 ^ 30
local REFRESH_MS, SAVE_MS, REFRESH_POLLS = 2000, 60000, 4
local PASS_BYTES = 12 * 1024 * 1024 -- A local transaction has at most 16 MiB.
local FAST_LINK_BYTES = 1024 * 1024 -- The engine allows smaller chunks only after a slow commit.
local LOST = "offsets %.0f to %.0f of %s-%d were deleted before they were mirrored"
local SPLIT = "the source's transactions keep overlapping, so the target may show parts of them"
-- The failures that one record can cause.
local REJECTIONS = {
  too_large = true, invalid_record = true, invalid_timestamp = true, unsupported = true,
}

---@class sediment.mirror.session
---@field settings sediment.mirror.settings
---@field source sediment.mirror.source
---@field target sediment.mirror.target
---@field arrivals sediment.mirror.progress.target_check
---@field sender sediment.mirror.records.sender|sediment.mirror.rows.sender
---@field sieve sediment.mirror.sharing.filter
---@field rows? sediment.mirror.rows replaces the sieve and the watch in a row mirror
---@field watch sediment.mirror.records.config_check
---@field chunk sediment.mirror.target.chunk
---@field state sediment.mirror.progress ahead of the target by the chunk
---@field saved string the state of the last commit
---@field ends? integer[] of the current or last pass
---@field cursor? integer the partition that the pass has reached
---@field room integer how many records a chunk may have, which narrows down a rejected one
---@field notices string[] to log once the chunk is committed
---@field piece any the record buffer that is read into
---@field is_changed? boolean the state must be saved even without records
---@field is_unseen? boolean readers may not see the last commit yet
---@field is_unsynced? boolean nor is it durable
---@field notify fun(message: string)
---@field warn fun(name: string, message: string?) see warnings.lua
---@field sleep fun(ms: integer)
---@field pace fun(bytes: integer)
---@field is_caught_up? boolean the last pass took one commit
---@field is_fatal? boolean its failure must stop the mirror
---@field is_held? boolean the pass waits for the end of a transaction
---@field stepped_ms number when the last step has ended
---@field pause_ms integer the engine's pause before the next step
---@field sent_before? integer how many records the status says that this target has received
---@field is_awaited? boolean a caller waits for the end of the pass
local Session = {}
Session.__index = Session

-- Exchanges what the progress says of the target. A second call takes that back.
local function swap_sent(places, expected)
  for p, sent in pairs(expected) do
    local place = places[p] or {}
    place.sent, sent.offset = sent.offset, place.sent
    place.sent_digest, sent.digest = sent.digest, place.sent_digest
  end
end

local function save(self)
  local expected = self.target_check:expect(self.chunk)
  swap_sent(self.progress.partitions, expected)
  local text = progress.encode(self.progress)
  self.target.progress_topic:put(self.chunk, "", text)
  -- A local source deletes what is mirrored. A cluster keeps it, so the end of the pass can sync.
  local may_lose = self.source.is_cluster and self.cursor ~= nil and self.cursor < #self.ends
  crash_points.reach "mirror.commit"
  local done, message, code, is_unknown = self.target:commit(self.chunk, self.is_awaited, may_lose)
  if done then crash_points.reach "mirror.committed" end
  local bytes = self.chunk.bytes
  self.is_unsynced = may_lose
  self.chunk:clear()
  self.sender:settle(not done)
  if not done then
    swap_sent(self.progress.partitions, expected)
    return nil, message, code, is_unknown
  end
  self.target_check:committed(done, expected)
  self.saved, self.saved_ms, self.is_changed = text, core.monotonic_ms(), false
  self.is_unseen = self.target.is_cluster and not self.is_awaited
  for _, notice in ipairs(self.notices) do self.notify(notice) end
  self.notices = {}
  -- The offset of a record is known only now, so it takes a commit of its own.
  return not self.target_check:choose_position(self.progress, done, bytes) or must(save(self))
end

--- `fields` has the settings, both sides, `notify`, `warn`, `sleep` and `pace`.
---@param fields table
---@return sediment.mirror.session
function Session.new(fields)
  local self = setmetatable(fields, Session)
  self.chunk, self.piece, self.room, self.notices = Chunk.new(), core.buffer(), ANY_COUNT, {}
  self.target_check, self.moved_ms = Arrivals.new(self.target, self.pace), core.wall_ms()
  self.source_check = SourceCheck.new(self)
  self.pause_ms = 0
  self.sender = self.settings.changelog and RowSender.new(self, save) or RecordSender.new(self)
  self.refreshed_ms = core.monotonic_ms()
  self.stepped_ms = self.refreshed_ms
  return self
end

--- Returns false while the progress cannot be read yet.
---@return boolean
function Session:begin()
  if not self.target.progress_topic:is_ready() then return false end
  local text = self.target.progress_topic:get ""
  self.progress, self.saved_ms = resume.progress(self, text), core.monotonic_ms()
  self.target.copied = progress.copied(self.progress)
  self.sender:begin()
  self.saved = progress.encode(self.progress)
  if self.saved ~= text then must(save(self)) end
  return true
end

-- ---- reading ----

local function skip_lost(self, p, start)
  local state, source = self.progress, self.source
  local place = state.partitions[p]
  if source.config["cleanup.policy"]:find "delete" then
    state.lost = state.lost + start - place.offset
    table.insert(self.notices, LOST:format(place.offset, start - 1, source.log.name, p))
  end
  place.offset, self.is_changed = start, true
  state.reconcile = state.reconcile or source.is_compacted and "keys" or nil
end

--- Call before the piece is added to the chunk.
---@param p integer
function Session:note_head(p)
  if self.chunk.count > 0 then return end
  self.head = self.piece:record(1, self.source.log.name, p)
  self.oldest_ms = self.head.timestamp >= 0 and self.head.timestamp or nil
end

--- Returns the size of the piece, and whether the partition is read to the end of the pass.
--- Returns nil if it has skipped lost records instead.
---@param p integer
---@param bytes_left integer
---@return integer?, boolean?
function Session:read_piece(p, bytes_left)
  local state, chunk, piece, source = self.progress, self.chunk, self.piece, self.source
  local position = state.partitions[p].offset
  piece:clear()
  local read = source:read(p, state.partitions[p], self.ends[p + 1], piece,
    math.min(self.room - chunk.count, ANY_COUNT), math.min(bytes_left, PIECE_BYTES))
  if read.lost_until then return skip_lost(self, p, read.lost_until) end
  if read.is_unverified then progress.doubt_source(state) end
  if read.may_have_missed then progress.request_key_comparison(state) end
  self.is_changed = self.is_changed or state.partitions[p].offset > position
  return read.bytes, read.is_at_end
end

local function fill_chunk(self, bytes_most)
  local chunk, places = self.chunk, self.progress.partitions
  while self.cursor < #self.ends and chunk.count < self.room and chunk.bytes < bytes_most
    and not chunk.is_full do
    local p = self.cursor
    local is_over = places[p].offset >= self.ends[p + 1]
    if is_over or self.sender:add(p, bytes_most - chunk.bytes) then
      self.source:stop_reading()
      places[p].read_ms, self.cursor = self.is_held and places[p].read_ms or self.began_ms, p + 1
    end
  end
end

-- ---- rejected records ----

local function send_dead_letter(self, message, code)
  if self.settings.dead_letter then
    letters.add(self, self.head, message)
    local done, failure, why, is_unknown = save(self)
    if done or is_unknown or not REJECTIONS[why] then return must(done, failure, why) end
    message = "so did its dead letter: " .. failure
  end
  self.is_fatal = true
  errors.fail(code, "the target rejected %s: %s", letters.place(self.head), message)
end

local function read_again(self, cursor, room)
  self.source:stop_reading()
  self.chunk:clear()
  self.sender:settle(true)
  self.progress, self.notices = progress.decode(self.saved), {}
  self.cursor, self.room = cursor, room
end

-- A rejected chunk is halved until it is one record.
local function commit_chunk(self, cursor)
  local count = self.chunk.count
  local done, message, code, is_unknown = save(self)
  if not done then
    if is_unknown or count == 0 or not REJECTIONS[code] then errors.fail(code, message) end
    if count > 1 then return read_again(self, cursor, math.floor(count / 2)) end
    send_dead_letter(self, message, code)
  end
  if count >= self.room then self.room = math.min(2 * count, ANY_COUNT) end
end

-- ---- passes ----

local function refresh(self)
  self.refreshed_ms = core.monotonic_ms()
  self.source:refresh(self.is_awaited)
  self.target_check:check(self.progress)
  return not self.progress.partitions[self.source.count]
end

-- An open store outlives its directory. Opening the path again could disturb a restore.
local function check_in_place(self, log)
  if log.is_cluster then return end
  local done, message, code = core.check_in_place(log.topic)
  self.is_fatal = code == "io"
  must(done, message, code)
end

local function begin_pass(self)
  local source, places = self.source, self.progress.partitions
  check_in_place(self, source.log)
  check_in_place(self, self.target.log)
  local idle_ms = source.is_cluster and not self.is_awaited and REFRESH_POLLS * self.pause_ms or 0
  local is_fresh = core.monotonic_ms() - self.refreshed_ms < math.max(REFRESH_MS, idle_ms)
  local is_same = is_fresh or refresh(self)
  local began_ms, ends, overlap = core.wall_ms(), source:ends(self.progress)
  self.began_ms, self.ends, self.cursor, self.is_held = began_ms, ends, 0, overlap == "waiting"
  if overlap == "split" then self.warn("split", SPLIT) end
  self.sender:check()
  local is_grown = not places[source.count - 1]
  for p = 0, source.count - 1 do places[p] = places[p] or source:new_partition(p, 0) end
  if self.is_awaited then self.target_check:check_id() end
  is_same = is_same and self.source_check:is_unchanged(ends)
  if not is_same then
    errors.fail("resync", "topic '%s' of the source has changed", source.log.name)
  end
  if is_grown then must(save(self)) end
end

--- Commits at most one chunk. Returns the size of its records, and whether the target now has all
--- that the source had when the pass began.
---@param bytes_most integer
---@return integer, boolean
function Session:step(bytes_most)
  local is_first = not self.cursor
  if is_first then begin_pass(self) end
  local cursor, began_ms = self.cursor, core.monotonic_ms()
  -- Only the end of a pass is known to split no transaction.
  local takes_pass = self.is_caught_up and bytes_most >= FAST_LINK_BYTES
  fill_chunk(self, takes_pass and math.max(bytes_most, PASS_BYTES) or bytes_most)
  local bytes, count = self.chunk.bytes, self.chunk.count
  -- An old `read_ms` would make the next session compare all keys.
  local source = self.source
  local save_ms = math.max(SAVE_MS, source.config["delete.retention.ms"] / 4)
  local is_old = source.is_cluster and source.is_compacted
    and core.monotonic_ms() - self.saved_ms >= save_ms
  -- A transaction begins only once readers can see the one before it.
  local must_show = self.is_awaited and self.is_unseen or self.is_unsynced
  if count > 0 or self.is_changed or is_old or must_show then commit_chunk(self, cursor) end
  if count > 0 then self.moved_ms = core.wall_ms() end
  self.is_caught_up = is_first and self.cursor >= #self.ends
  self.sender:review()
  self.stepped_ms = core.monotonic_ms()
  self.source_check:postpone(self.stepped_ms - began_ms)
  if self.cursor < #self.ends then return bytes, false end
  self.cursor, self.oldest_ms = nil, nil
  if bytes < PIECE_BYTES then self.chunk:clear(true) end
  local compare = self.sender.compare
  local is_complete = not self.is_held and (not self.progress.reconcile or compare(self, save))
  self.sender:report()
  return bytes, is_complete
end

function Session:close()
  self.chunk:clear(true)
  self.piece:free()
  self.sender:close()
end

return Session
