-- The committer for `exactly_once = true, checkpoint = false`. The job's tables and its group's
-- commits are all that it has, so one transaction saves everything. Failures are raised as error
-- objects.
local Once = require "sediment.job.checkpoint.exactly_once"
local Registration = require "sediment.job.commit.job_record"
local bytes = require "sediment.base.bytes"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local freshness = require "sediment.table.kv.freshness"
local resumption = require "sediment.job.commit.resume"
local transient = require "sediment.base.transient"
local waits = require "sediment.local.waits"

local must = errors.must

local INTERVAL_MS = 100 -- Each commit syncs, and coalescing gains from larger ones.
local FULL = 1024 * 1024 -- The writes take about five times as much memory.
local PATIENCE_MS = 10000
local HIDDEN = "an open transaction in topic '%s' may hide the job's last commit; run it again " ..
  "once that has ended"
local ABANDONED = "warning: the job no longer opens topic '%s', which has some of its state; " ..
  "that state is not used, and lacks the records from now on"
local TOO_MANY = "warning: a commit has room to identify only %d of the job's %d tables, so the " ..
  "next run would not notice if another was recreated"
local NO_STATE = "checkpoint = false: `state` is not saved, so it cannot be written; " ..
  "keep the value in a table of store:kv"

---@class sediment.job.stateless: sediment.job.once
---@field registration sediment.job.registration
---@field schema string a digest of the script's
---@field serial integer of the last commit
---@field epoch? integer of the first commit since the job last started again
---@field lookups table<table, true> the tables whose reads do not update them
---@field has_read? boolean
---@field has_too_many? boolean
---@field committed_at integer
local Stateless = setmetatable({ undoes_records = true, resumes_from = "commit" }, Once)
Stateless.__index = Stateless

-- Another producer's open transaction hides what the job has committed after its start.
local function await_commits(self, state)
  local is_own = self.cluster and not state.time and self.registration:has("output", state.name)
  if not is_own then return end
  local done, message, code = freshness.reach_ends(state, PATIENCE_MS, state.read_on)
  if code == "busy" then self.outbox:fail(transient.note(HIDDEN:format(state.name))) end
  must(done, message, code)
end

function Stateless:open()
  Once.open(self)
  self.outbox.owns_tables, self.lookups = true, setmetatable({}, { __mode = "k" })
  self:fence() -- The registration must be that of the last instance.
  function self.outbox.on_table(state)
    await_commits(self, state)
    self.lookups[state] = not (state.kv or state.time) or nil
  end
  if self.script.commit_every then self.full, self.least_full = FULL, FULL end
  self.schema = core.digest("", { { value = self.script.schema or "" } })
  self.registration, self.committed_at = Registration.open(self), self.host.clock.monotonic_ms()
end

-- ---- the state ----

function Stateless:new_state()
  self:fence() -- The tables that `init` opens are the whole state.
  return setmetatable({}, { __newindex = function() self.outbox:fail(NO_STATE) end })
end

function Stateless:restore(state) self.roots = { state } end
function Stateless.fingerprint() return "" end
function Stateless.state_digest() return "" end

Stateless.load = resumption.load

function Stateless:resume(saved)
  local last = saved and saved.last or {}
  self:forget_commits(saved)
  if not saved then self.epoch = self.serial + 1 end
  if not self.resetting then self.own:merge(last.own) end
  self.is_done, self.digest, self.unsaved = last.done or false, "", true
  self.lacks_commits = not (saved or self.from ~= nil or self.resetting)
  self:resume_output(saved ~= nil)
end

function Stateless:read(max, timeout_ms)
  local spans = Once.read(self, max, timeout_ms)
  for state in pairs(spans[1] and self.lookups or {}) do
    local is_lookup = not (state.closed or self.outbox.targets[state.name].has_output)
    if is_lookup then must(state.read_on(state)) end
  end
  -- A read that has led to no write is no reason for a conflict.
  for _, target in pairs(self.outbox.targets) do
    if not target.touched[1] then target.reads = {} end
  end
  self.has_read = self.has_read or spans[1] ~= nil
  return spans
end

-- ---- commits ----

function Stateless:may_commit()
  return self.script.has_commit_every
    or self.host.clock.monotonic_ms() - self.committed_at >= INTERVAL_MS
end

function Stateless:describe(commit, position, partitions)
  local witness = position.witness
  commit.state, commit.script, commit.schema = nil, nil, self.schema
  commit.serial, commit.epoch, commit.time = self.serial, self.epoch, self.caught_up
  commit.resetting, commit.incomplete = self.resetting, self.incomplete_log
  commit.partitions, commit.silent, commit.wrote = partitions, nil, nil
  commit.id = position.id and bytes.hex(position.id)
  commit.witness = witness and ("%.0f:%s"):format(witness.offset, witness.digest)
end

-- The output must not outlive its input in a power failure.
local function flush_inputs(self)
  for name, topic in pairs(self.source.topics) do
    for p, position in pairs(self.positions[name]) do
      if position.flushed ~= position.offset then must(waits.flush(topic, p)) end
      position.flushed = position.offset
    end
  end
end

local function review_marks(self, marks)
  local count = 0
  for name in pairs(marks) do
    if self.has_read and not self.outbox.targets[name] then
      marks[name] = nil
      self.notify(ABANDONED:format(name))
    end
    count = count + (marks[name] and 1 or 0)
  end
  local _, saved = (self.own.format(marks) or ""):gsub(":", "")
  if saved < count and not self.has_too_many then self.notify(TOO_MANY:format(saved, count)) end
  self.has_too_many = saved < count
end

function Stateless:persist(extra, transact)
  review_marks(self, extra.own)
  must(nil, next(self.roots[1]) ~= nil and NO_STATE or nil, "script") -- rawset has no hook.
  if not self.cluster then flush_inputs(self) end
  self.serial = self.serial + 1
  transact("none")
  self.unsaved, self.saved_caught_up = false, self.caught_up
  self.committed_at = self.host.clock.monotonic_ms()
  self.registration:update()
end

--- The commit also says since when the job has been caught up.
function Stateless:recommit()
  if not (self.is_touched or self:has_output()) then self:save({}, true) end
end

return Stateless
