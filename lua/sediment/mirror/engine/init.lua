-- Runs a mirror step by step: it takes the lock, starts sessions, retries, and keeps the status.
-- It blocks, unless both stores are local and have a scheduler.
local Connections = require "sediment.mirror.engine.connections"
local Reporter = require "sediment.mirror.engine.status"
local Retry = require "sediment.scheduler.retry"
local Scheduler = require "sediment.scheduler"
local Session = require "sediment.mirror.session"
local Source = require "sediment.mirror.source"
local Target = require "sediment.mirror.target"
local Warnings = require "sediment.mirror.warnings"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local idle_polls = require "sediment.topic.idle_polls"
local progress = require "sediment.mirror.progress"

local KIB, MIB = 1024, 1024 * 1024
local IDLE_MS, STANDBY_MS = 250, 500
local REPORT_MS, HEARTBEAT_MS, FAST_MS, BATCH_BYTES = 1000, 10000, 1000, 1000000
local LONGEST_IDLE_MS, SLOW_MS = 10000, 15000
local RENAMED = "the last mirror named '%s' had another target, %s. If both are in use, give each "
  .. "a name of its own, or the source may delete records that one of them has not sent"
local ABORTED = "the cluster aborted the transaction, because it timed out or its id was taken"
local TAKEN_OVER = "another mirror with the same source id has taken over topic '%s'"
local CARRIED = { "records", "errors", "lost", "rejected", "success_ms", "lag", "oldest_ms" }
-- No retry repairs these. A mirror retries all other lasting failures too.
local FATAL = { exists = true, corrupt = true, unsupported = true, readonly = true, usage = true }

---@class sediment.mirror.settings
---@field source sediment.mirror.side
---@field target sediment.mirror.side
---@field topic string
---@field target_topic string
---@field name string
---@field source_id? string
---@field dead_letter? string
---@field changelog? "debezium"
---@field placeholder? string
---@field registry? table as the option of `open`
---@field config table of a new target topic
---@field codec? string of a cluster's producer, once the source has had compressed records
---@field linger_ms integer
---@field state_dir? string has the lock if no store is local and writable

---@class sediment.mirror.step
---@field stats sediment.mirror_stats
---@field delay_ms integer until the next step
---@field notices string[] for the log
---@field passes integer how many have begun
---@field completed integer the last of them that left the target complete

---@class sediment.mirror.engine
---@field settings sediment.mirror.settings
---@field scheduler sediment.scheduler
---@field connections sediment.mirror.engine.connections
---@field session? sediment.mirror.session
---@field source? sediment.mirror.source
---@field reporter? sediment.mirror.engine.status
---@field committed? sediment.mirror.progress
---@field warnings sediment.mirror.warnings
---@field retry sediment.retry
---@field failures integer sessions in a row
---@field stats table
---@field completed integer
---@field owned? integer|false the offset in the ledger up to which this mirror had its id
---@field is_changed? boolean since the status was written
---@field is_stopping? boolean
local Engine = {}
Engine.__index = Engine

---@param settings sediment.mirror.settings
---@param scheduler? sediment.scheduler
---@return sediment.mirror.engine
function Engine.new(settings, scheduler)
  scheduler = scheduler or Scheduler.blocking
  local self = setmetatable({
    warnings = Warnings.new(),
    settings = settings, scheduler = scheduler, connections = Connections.new(settings, scheduler),
    token = errors.must(core.random_id()), notices = {}, passes = 0, completed = 0, failures = 0,
    began_ms = 0, chunk_bytes = MIB, reported_ms = -HEARTBEAT_MS,
    stats = { name = settings.name, state = "standby", records = 0, errors = 0, lost = 0, rejected = 0 },
  }, Engine)
  self.retry = Retry.new("mirror", function(message) table.insert(self.notices, message) end)
  return self
end

-- ---- sessions ----

local function session_fields(self)
  local scheduler, pacer = self.scheduler, self.scheduler:pacer(true)
  local fields = { settings = self.settings, sent_before = self.stats.records }
  function fields.notify(message) table.insert(self.notices, message) end
  function fields.warn(name, message) self.warnings:set(name, message, self.notices) end
  function fields.sleep(ms)
    if scheduler:can_yield() then scheduler:sleep(ms) else core.sleep_ms(ms) end
  end
  function fields.pace(bytes)
    if not pacer then return end
    pacer(bytes)
    if self.is_stopping or scheduler:stopping() then
      errors.fail("closed", "the mirror was closed")
    end
  end
  return fields
end

local function end_session(self)
  if self.source then pcall(self.source.close, self.source) end
  if self.session then
    self.owned = self.session.target.progress_topic.written or self.owned
    self.session:close()
  end
  self.session, self.source = nil, nil
  self.connections:disconnect()
end

local function open_session(self)
  local settings, connections, fields = self.settings, self.connections, session_fields(self)
  local source = Source.open(connections:store "source", settings.source.path, settings.topic)
  self.source = source
  local target = Target.open(connections:target(), source, settings, fields)
  local is_same = source.is_cluster and target.is_cluster
    and settings.topic == settings.target_topic and source.id == target.log:store_id()
    or source.id == target.local_id
    and core.real_path(settings.source.path) == core.real_path(settings.target.path)
  if is_same then errors.fail("usage", "the source and the target are the same topic") end
  -- A broker applies max.message.bytes to whole batches.
  local limit = target.is_cluster and math.max(1, target.config["max.message.bytes"]) or BATCH_BYTES
  if limit < (connections.batch_size or BATCH_BYTES) then
    connections.batch_size = limit
    end_session(self)
    return open_session(self)
  end
  if self.owned then self.owned = target.progress_topic:check_owner(self.token, self.owned) end
  self.is_fenced = self.owned == false
  if self.is_fenced then errors.fail("fenced", TAKEN_OVER, target.name) end
  self.owned = target.progress_topic:claim(self.token)
  fields.source, fields.target = source, target
  return Session.new(fields)
end

-- Returns whether this process runs the mirror.
local function lead(self)
  local store, role = self.connections:home()
  self.retry.store = store
  self.reporter = self.reporter or role and Reporter.new(store, role, self.settings)
  local is_leader, reporter, stats = self.connections:lead(), self.reporter, self.stats
  if self.is_leader then return true end
  local last = reporter and reporter:read()
  if not is_leader and last and last.peer ~= reporter.peer then
    errors.fail("busy", "a mirror of this name is running with another store or topic, %s",
      last.peer)
  end
  for _, name in ipairs(CARRIED) do stats[name] = (last or stats)[name] end
  -- Release 0.3.0 has saved a relative path if the directory was missing.
  if last and last.peer ~= reporter.peer and last.records > 0 then
    local is_other = role == "source" and (last.peer:find "^/" or last.peer:find "://")
    self.warnings:set("name", is_other and RENAMED:format(self.settings.name, last.peer) or nil,
      self.notices)
    stats.records = 0
  end
  self.is_leader = is_leader
  return is_leader
end

-- ---- the status ----

local function note_progress(self)
  local session, stats = self.session, self.stats
  if not (session and session.saved) then return end
  if session.saved ~= self.saved then
    self.saved, self.committed, self.is_changed =
      session.saved, progress.decode(session.saved), true
  end
  local state = self.committed --[[@as sediment.mirror.progress]]
  stats.records, stats.lost, stats.rejected = state.records, state.lost, state.rejected
  if not session.ends then return end
  stats.lag, stats.oldest_ms = 0, session.oldest_ms
  for i, log_end in ipairs(session.cursor and session.ends or {}) do
    stats.lag =
      stats.lag + math.max(0, log_end - progress.offset(state, i - 1))
  end
end

-- A store that cannot take the status must still be drained.
local function report(self, is_urgent)
  local age_ms = core.monotonic_ms() - self.reported_ms
  local is_due = is_urgent or age_ms >= (self.is_changed and REPORT_MS or HEARTBEAT_MS)
  if not (is_due and self.is_leader and self.reporter) then return end
  self.reported_ms = core.monotonic_ms()
  self.is_changed = not pcall(self.reporter.write, self.reporter, self.stats, self.committed)
end

local function set_state(self, state, message, code)
  local stats = self.stats
  if state == "retrying" then
    self.retry:fail(message, code)
  elseif state == "failed" then
    self.retry:clear()
    table.insert(self.notices, message .. "; stopped")
  else
    self.retry:succeed()
  end
  if state ~= stats.state then self.reported_ms = -HEARTBEAT_MS end
  stats.state, stats.error, stats.code = state, message, code
end

-- ---- steps ----

-- A chunk must get through a slow link within the timeout, and must not hold up an event loop.
local function tune(self, bytes, took_ms)
  local most = self.session.target.is_cluster and 32 * MIB or 8 * MIB
  -- Without an fsync for each, small chunks are faster: they stay in the processor's cache.
  local is_unsynced = self.source.is_cluster and not self.session.target.is_cluster
  if is_unsynced or self.scheduler ~= Scheduler.blocking then most = MIB end
  -- A transaction takes several round trips, during which the link is unused.
  local fast_ms = self.session.target.is_cluster and 2 * FAST_MS or FAST_MS
  if took_ms > 2 * fast_ms then
    self.chunk_bytes = math.max(64 * KIB, math.floor(self.chunk_bytes / 2))
  end
  if bytes >= self.chunk_bytes and took_ms < fast_ms then
    self.chunk_bytes = math.min(most, self.chunk_bytes * (took_ms < fast_ms / 4 and 4 or 2))
  end
end

local function work(self, is_awaited)
  if not self.session then
    if not lead(self) then return set_state(self, "standby") or STANDBY_MS end
    if self.stats.state == "standby" then set_state(self, "running") end
    report(self) -- Mirrors in the other direction learn the source id from it (origins.lua).
    self.session = open_session(self)
  end
  local session = self.session --[[@as sediment.mirror.session]]
  if not (session.progress or session:begin()) then return IDLE_MS end
  -- Steps between two polls of a wide topic keep the status fresh, and notice a caller that waits.
  local rest_ms = session.stepped_ms + session.pause_ms - core.monotonic_ms()
  if session.pause_ms > LONGEST_IDLE_MS and rest_ms > 0 and not is_awaited then
    return session.pause_ms, rest_ms
  end
  if self.is_idle then self.source:wait(self.scheduler, session.ends, IDLE_MS) end
  if not session.cursor then self.passes = self.passes + 1 end
  self.began_ms, session.is_awaited = core.monotonic_ms(), is_awaited
  local bytes, is_complete = session:step(self.chunk_bytes)
  local took_ms = core.monotonic_ms() - self.began_ms
  if bytes > 0 and took_ms < FAST_MS then self.connections:allow_time(false) end
  tune(self, bytes, took_ms)
  session.target.progress_topic:renew(session.saved)
  set_state(self, "running")
  self.failures, self.stats.success_ms = 0, core.wall_ms()
  self.is_idle = bytes == 0 and not session.cursor
  if is_complete then self.completed = self.passes end
  if session.cursor or session.is_held and bytes > 0 then return 0 end
  if self.is_idle and self.source.is_cluster then
    local poll_ms = idle_polls.interval_ms(self.settings.topic, self.source.count)
    local is_urgent = is_awaited or session.is_held
    return is_urgent and IDLE_MS or math.max(IDLE_MS, poll_ms)
  end
  self.is_idle = self.is_idle and not is_awaited
  return self.is_idle and 1 or math.max(1, self.settings.linger_ms - took_ms)
end

local function fail(self, raised)
  local is_object = type(raised) == "table" and raised.code
  local message, code =
    is_object and raised.message or check.bare(tostring(raised)), is_object or "usage"
  -- Only the ledger tells whether another mirror has the id, and the next session reads it.
  if code == "fenced" and not self.is_fenced then message, code = ABORTED, "timeout" end
  local is_transient = self.retry:is_transient(raised)
  if is_transient and not is_object then code = "io" end
  local is_fatal = FATAL[code] or self.is_fenced or self.session and self.session.is_fatal
  if is_transient then is_fatal = false end
  if self.session and self.session.cursor then
    -- An outage ends a small transfer sooner, and lets no later session get this far.
    local is_slow = core.monotonic_ms() - self.began_ms >= SLOW_MS
    if is_slow and not is_fatal then self.connections:allow_time(true) end
    self.chunk_bytes = math.max(64 * KIB, math.min(math.floor(self.chunk_bytes / 4), MIB))
  end
  end_session(self)
  self.failures, self.is_idle, self.is_changed = self.failures + 1, false, true
  local is_routine =
    code == "resync" and self.failures <= 2 or Connections.is_orphaned(self.settings)
    or code == "closed" and (self.is_stopping or self.scheduler:stopping())
  if not is_routine then
    self.stats.errors = self.stats.errors + 1
    set_state(self, is_fatal and "failed" or "retrying", message, code == "usage" and "policy"
      or code)
  end
  -- The token spreads the retries of many machines.
  return math.floor(Retry.pause_ms(self.failures) * (1 - tonumber(self.token:sub(1, 2), 16) / 1024))
end

local function result(self, delay_ms)
  local notices, stats = self.notices, check.copy_with(self.stats, "role", nil)
  self.notices, stats.peer = {}, nil
  return {
    stats = stats, delay_ms = delay_ms, notices = notices, passes = self.passes,
    completed = self.completed,
  }
end

--- Does a bounded piece of work. A mirror that has failed only keeps its lock and its status.
---@param is_awaited? boolean a caller waits until the target is complete
---@return sediment.mirror.step
function Engine:step(is_awaited)
  local ok, delay_ms, completed = true, REPORT_MS, self.completed ---@type boolean, any, integer
  local rest_ms
  if self.stats.state ~= "failed" then ok, delay_ms, rest_ms = pcall(work, self, is_awaited) end
  note_progress(self)
  self.is_changed = self.warnings:publish(self.stats) or self.is_changed
  if not ok then delay_ms = fail(self, delay_ms) end
  if self.session then self.session.pause_ms = delay_ms end
  report(self, is_awaited and self.is_changed and self.completed > completed)
  return result(self, math.min(rest_ms or delay_ms, LONGEST_IDLE_MS))
end

---@return sediment.mirror.step
function Engine:close()
  if self.stats.state ~= "failed" then self.stats.state = "stopped" end
  self.retry:clear()
  report(self, true)
  end_session(self)
  self.connections:close()
  self.is_leader = false
  return result(self, 0)
end

return Engine
