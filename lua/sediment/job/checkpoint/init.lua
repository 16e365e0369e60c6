-- The committer for `checkpoint = true`: saves a script's state together with its positions.
--
-- The records come from a source without a group, which reads every partition. The group's commits
-- only mirror the checkpoint, for monitoring. Failures are raised as error objects.
local core = require "sediment.core"
local anchors = require "sediment.job.checkpoint.anchors"
local Budget = require "sediment.job.checkpoint.budget"
local Committer = require "sediment.job.commit"
local Expiry = require "sediment.job.input.skipped_records"
local Fields = require "sediment.job.checkpoint.fields"
local errors = require "sediment.base.errors"
local inputs = require "sediment.job.input.partitions"
local keyed = require "sediment.job.keyed"
local location = require "sediment.job.checkpoint.location"
local proposal = require "sediment.job.checkpoint.proposal"
local resume = require "sediment.job.checkpoint.resume"
local saved_marks = require "sediment.format.saved_marks"

local must, position_of = errors.must, inputs.position

local NEVER = 2 ^ 53 - 1 -- A purge floor that no log reaches: maintenance leaves the file alone.
local KEEP_ALIVE_MS = 15000 -- A broker's offsets.retention.minutes is at least 1.
-- How old an idle job lets its saved `caught_up` get, where that matters. It is well below the
-- delete.retention.ms of store:kv.
local CAUGHT_UP_S = 1200
local OLDER = "warning: the checkpoint is older than the group's commits, which it replaces; " ..
  "%s-%d: offsets %.0f to %.0f are read again, so their output may be repeated"
local SLOW_MS = 1000
local SLOW = "saving the checkpoint took %.1f s, which delays each commit; to save only what " ..
  "changes, keep the state in tables, with exactly_once = true and checkpoint = false"

---@class sediment.checkpoint: sediment.job.committer
---@field notify fun(message: string)
---@field location sediment.checkpoint.location
---@field file any
---@field group_offsets? table copies the positions to the consumer group
---@field is_mirrored? boolean the last commit has copied all of them
---@field keep_alive_at? integer
---@field previous? table the metadata of the checkpoint that the run found, even if it discarded it
---@field interruption? string why the run has to begin again
---@field budget sediment.checkpoint.budget
---@field positions table<string, table<integer, sediment.checkpoint.position>>
---@field backlog sediment.checkpoint.input[] the partitions yet to be read up to their `log_end`
---@field began integer when the backlog was determined, in Unix seconds
---@field caught_up integer every record appended before this time has been read
---@field saved_caught_up? integer the same in the file; nil if there is no file
---@field needs_caught_up boolean only that time tells the next run whether it has missed deletions
---@field roots table[] the state, and the tables that `init` put into it
---@field paths sediment.checkpoint.path[] where it put them
---@field fields sediment.checkpoint.fields
---@field retired table<string, true> the topics in `positions` that the script no longer reads
---@field read_to table<sediment.checkpoint.position, integer> in this run; may be ahead of a save
---@field incomplete_log? boolean the state was kept although the log could not rebuild it
---@field edited boolean the script differs from the one that saved the checkpoint
---@field unsaved boolean
---@field is_touched? boolean the script may have changed its state since the last commit
---@field is_slow? boolean the job has reported that saving takes long
---@field digest? string of the saved state
local Checkpoint = setmetatable({ saves_state = true, resumes_from = "checkpoint" }, Committer)
Checkpoint.__index = Checkpoint

local function now_ms(self) return self.host.clock.monotonic_ms() end
local function unix_time(self) return math.floor(self.host.clock.wall_ms() / 1000) end

-- Encoding extends the list that it is given.
local function roots_of(self) return table.move(self.roots, 1, #self.roots, 1, {}) end

---@param self sediment.checkpoint
---@param saved table<string, table<integer, sediment.checkpoint.position>>
local function seek(self, saved)
  self.positions, self.retired, self.read_to, self.needs_caught_up = {}, {}, {}, false
  for _, input in ipairs(self.backlog) do
    if input.is_overdue and input.compacted then self.needs_caught_up = true end
    local first = saved[input.topic] and 0 or input.start -- An added partition began at 0.
    local position = position_of(saved, input) or { offset = first, first = first }
    if position.offset < input.start then
      self.notify(Expiry.warning(input.topic, input.partition, position.offset, input.start))
      position.offset, self.unsaved = input.start, true
    end
    position.id, position.floor = input.id, input.floor
    self.positions[input.topic] = self.positions[input.topic] or {}
    self.positions[input.topic][input.partition] = position
    must(self.source:pause(input.topic, input.partition, true))
    must(self.source:seek_partition(input.topic, input.partition, position.offset))
  end
  -- The state still counts the records of a topic that the script no longer reads.
  for topic, partitions in pairs(saved) do
    if not self.positions[topic] then
      self.positions[topic], self.retired[topic] = partitions, true
    end
  end
  -- The source detects changes from its seek on; this covers the time since the checks.
  for _, input in ipairs(self.location.kind == "store" and self.location.inputs() or {}) do
    local position = position_of(self.positions, input)
    local obstacle = position and inputs.obstacle(input, position, 0)
    if obstacle then errors.fail("resync", obstacle) end
  end
end

--- As resume.load.
---@return table? saved, string? reason
function Checkpoint:load()
  proposal.settle(self)
  if self.from ~= nil then return nil, "--from replaces the checkpoint" end
  return resume.load(self, self.interruption)
end

---@return string
function Checkpoint:state_digest() return self.file:digest(roots_of(self)) end

---@param state table
---@param saved? table
function Checkpoint:restore(state, saved)
  local function decode()
    local tables = anchors.emptied(state, assert(saved).anchors)
    self.file:decode(tables)
    saved_marks.restore(assert(saved).digits, tables)
  end
  self.roots, self.paths = anchors.find(state)
  self.fields = Fields.new(self.script.source, saved)
  if not self.script.key then return self.fields:restore(state, saved and decode) end
  if saved then decode() end
  if next(state) == nil then self.fields = Fields.new(self.script.source) end
end

-- A run saves its checkpoint before it commits, unless it has passed only a gap in the offsets.
local function has_record(self, input, from, to)
  local iterate, state = self.source.topics[input.topic]:records {
    partition = input.partition, from = from, to = to, isolation = self.script.isolation,
  }
  return iterate(state) ~= nil
end

--- Is called with the restored metadata, if any, before anything is read or saved.
---@param saved? table
function Checkpoint:resume(saved)
  local commits = saved and self.location.commits and self.location.commits() or {}
  for _, input in ipairs(self.backlog) do
    local commit = (commits[input.topic] or {})[input.partition]
    local offset = self:committed(input.topic, input.partition)
    local is_ahead = commit and commit.offset > offset and commit.offset <= input.log_end
    if is_ahead and errors.catch(has_record, self, input, offset, commit.offset) then
      return self.notify(OLDER:format(input.topic, input.partition, offset, commit.offset - 1))
    end
  end
end

---@param script table
---@param state table
---@return function on_record, function? upgrade as from keyed.lua
function Checkpoint:handler(script, state)
  return keyed(script, state, self.script_store, self.fields)
end

--- Also replaces the contents of `state`, if there is a usable checkpoint.
function Checkpoint:begin(state)
  self.began, self.backlog = unix_time(self), self.location.inputs()
  local saved, reason = self:load()
  local script, from = self.script, self.from
  self:restore(state, saved)
  local before = saved or {}
  self.budget, self.digest, self.saved_caught_up = Budget.new(now_ms(self)), nil, before.caught_up
  self.caught_up, self.incomplete_log = before.caught_up or self.began, before.incomplete_log
  self.edited = before.digest ~= nil and before.digest ~= script.digest
  local can_reset = script.on_reset
    or self.windows and self.windows.list[1] and (from ~= nil or before.resetting)
  self.resetting = can_reset and (before.resetting or reason ~= nil and not saved) or nil
  local is_urgent = reason ~= nil or saved ~= nil and saved.rebuild ~= script.rebuild
  -- Another job that finds nothing to read does not claim the checkpoint; a moved script does.
  self.unsaved = is_urgent or not before.file or self.edited ~= (before.file ~= script.file)
  seek(self, before.positions or {})
  if from ~= nil then must(self.source:seek(from)) end
  self:resume(saved)
  if self.source.is_merged then must(self.source:note_end()) end
  local outcome = saved and "; keeping the state" or "; starting again from an empty state"
  if not (saved or script.checkpoint or script.on_reset) then outcome = "; keeping its tables" end
  if reason then self.notify(reason .. outcome) end
  local on_record, upgrade = self:handler(script, state)
  if upgrade and self.edited then
    local done, message, code = script:call(upgrade)
    if not done then errors.fail(code, message .. "\n  in init") end
  end
  if is_urgent then self:commit() end
  self.from = nil
  return on_record
end

function Checkpoint:recover(message, code)
  self.interruption = message
  return code == "resync"
end

--- The file already says that the state has started again, so a run that is killed in `on_reset`
--- calls it once more.
function Checkpoint:reset(hook)
  hook()
  self.resetting, self.unsaved = nil, true
end

function Checkpoint:tick(hook)
  if not (self.digest or self.is_touched) then self.digest = self:state_digest() end
  hook()
end

function Checkpoint:touch() self.is_touched = true end
function Checkpoint:committed(topic, p) return self:position(topic, p).offset end
function Checkpoint.is_at_end() return false end

--- The position of a partition, which may have been added during the run.
---@param topic string
---@param p integer
---@return sediment.checkpoint.position
function Checkpoint:position(topic, p)
  local partitions = self.positions[topic]
  partitions[p] = partitions[p] or { offset = 0, floor = -1, id = partitions[0].id }
  return partitions[p]
end

--- Reads one partition after another, so that the order of records does not depend on where
--- earlier runs stopped.
---@param self sediment.checkpoint
---@param max integer
local function read_backlog(self, max)
  local list = {}
  while self.backlog[1] and not list[1] do
    local input = self.backlog[1]
    if position_of(self.positions, input).offset < input.log_end then
      must(self.source:pause(input.topic, input.partition, false))
      list = must(self.source:read(max, 0))
    end
    local last = list[#list]
    local is_own = last and last.topic == input.topic and last.partition == input.partition
    if not last or is_own and self.source.buffer:offset(last.last) + 1 >= input.log_end then
      must(self.source:pause(input.topic, input.partition, true))
      table.remove(self.backlog, 1)
    end
  end
  return list
end

---@param self sediment.checkpoint
---@param max integer
---@param timeout_ms integer
local function read_new(self, max, timeout_ms)
  if self.source.paused then must(self.source:resume_all()) end
  local now = unix_time(self)
  local list = must(self.source:read(max, timeout_ms))
  if not list[1] then self.caught_up = now end
  return list
end

---@param self sediment.checkpoint
---@param max integer
---@param timeout_ms integer
local function read_merged(self, max, timeout_ms)
  local now = timeout_ms > 0 and unix_time(self) or self.began
  local list = must(self.source:read(max, timeout_ms))
  if not list[1] and self.source.is_caught_up then self.caught_up = now end
  return list
end

--- Like the source's `read`. Without a timeout, it ends where the logs ended at `begin`.
---@param max integer
---@param timeout_ms integer
function Checkpoint:fetch(max, timeout_ms)
  local is_merged = self.source.is_merged
  local list = is_merged and read_merged(self, max, timeout_ms) or read_backlog(self, max)
  if not list[1] and not is_merged then
    self.caught_up = math.max(self.caught_up, self.began)
    if timeout_ms > 0 then list = read_new(self, max, timeout_ms) end
  end
  return list
end

function Checkpoint:read(max, timeout_ms)
  local list = self:fetch(max, timeout_ms)
  self.unsaved = self.unsaved or list[1] ~= nil
  if self.location.kind == "store" then return list end
  -- Other logs can be replaced, or lose their tail, without any change of their id.
  for _, span in ipairs(list) do
    local position, buffer = self:position(span.topic, span.partition), self.source.buffer
    if buffer:offset(span.first) < (self.read_to[position] or position.offset) then
      errors.fail("offset_out_of_range", "%s-%d was truncated or recreated",
        span.topic, span.partition)
    end
    position.witness = inputs.witness(buffer:record(span.last))
    self.read_to[position] = position.witness.offset + 1
  end
  return list
end

function Checkpoint:may_commit() return self.budget:available(now_ms(self)) >= 0 end

---@param extra table more metadata
function Checkpoint:write(extra)
  local header, script = {}, self.script
  local saved = resume.settings(script) --[[@as table]]
  saved.positions, saved.caught_up, saved.anchors = self.positions, self.caught_up, self.paths
  saved.group, saved.file, saved.digest = self.location.group, script.file, script.digest
  saved.rebuild, saved.incomplete_log = script.rebuild, self.incomplete_log
  saved.resetting = self.resetting
  saved.digits = saved_marks.collect(function()
    local tables = roots_of(self)
    self.file:digest(tables) -- This appends the others.
    return tables
  end)
  for name, value in pairs(extra) do saved[name] = value end
  saved.fields, saved.key_fields = self.fields.common ~= false and (self.fields.common or {}),
    self.fields.by_key
  -- Such a job stops after missed tombstones, and needs its state to continue.
  local has_written = saved.history and saved.history.wrote and not script.on_reset
  for topic, partitions in pairs(self.location.kind == "store" and self.positions or {}) do
    local is_kept = script.rebuild == false or self.incomplete_log or self.retired[topic]
      or saved.restartable == false or has_written
    for p, position in pairs(partitions) do
      header[#header + 1] = { partitions[0].id, p, is_kept and NEVER or inputs.checked(position) }
    end
  end
  local began = now_ms(self)
  local digest, message, code = self.file:save(header, { saved }, roots_of(self))
  self.digest = must(digest, message and "cannot save the checkpoint: " .. message, code)
  self.unsaved, self.saved_caught_up = false, self.caught_up
  local took_ms = now_ms(self) - began
  if took_ms <= SLOW_MS or self.is_slow then return end
  self.is_slow = true
  self.notify(SLOW:format(took_ms / 1000))
end

--- Unlike a consumer, the reader of a directory does not notice that compaction overtakes it.
---@param self sediment.checkpoint
local function check_directory(self)
  local input = self.location.inputs()[1]
  if input.floor < inputs.checked(assert(position_of(self.positions, input))) then return end
  errors.fail("resync", "resync: " .. input.name .. " was compacted while it was being read")
end

--- Whether a tick or a hook has left anything to save.
---@param self sediment.checkpoint
local function has_changed(self)
  if self.needs_caught_up and self.caught_up >= (self.saved_caught_up or 0) + CAUGHT_UP_S then
    return true
  end
  return not self.digest or self.digest ~= self:state_digest()
end

---@param offsets table<string, table<integer, integer>> they are already in `positions`
---@param has_moved boolean
function Checkpoint:save(offsets, has_moved)
  if self.is_mirrored and not (self.unsaved or has_moved) then return end
  if self.unsaved then self:write {} end
  if not (self.group_offsets and next(offsets)) then return end
  local done, message, code = self.group_offsets:commit(offsets)
  must(done, message and "the checkpoint is saved, but the commit failed: " .. message, code)
end

function Checkpoint:commit(handled)
  local began, has_moved = now_ms(self), false
  if self.location.kind == "directory" then check_directory(self) end
  local offsets = handled or must(self.source:positions())
  for topic, partitions in pairs(offsets) do
    for p, offset in pairs(partitions) do
      local position = self:position(topic, p)
      has_moved, position.offset = has_moved or position.offset ~= offset, offset
    end
  end
  if self.is_touched and not self.unsaved then self.unsaved = has_moved or has_changed(self) end
  self:save(offsets, has_moved)
  self.is_touched, self.is_mirrored = false, not handled
  self.budget:spend(began, now_ms(self))
end

--- Commits the group's offsets again, unchanged.
function Checkpoint:recommit()
  if not self.saved_caught_up then return end
  local offsets = {}
  for _, topic in ipairs(self.script.reads) do
    offsets[topic] = {}
    for p, position in pairs(self.positions[topic]) do offsets[topic][p] = position.offset end
  end
  must(self.group_offsets:commit(offsets))
end

--- The run is no member of its group, so a broker expires the offsets that it does not commit.
function Checkpoint:keep_alive()
  if self.location.kind ~= "cluster" or now_ms(self) < (self.keep_alive_at or 0) then return end
  local _, message, code = errors.catch(self.recommit, self)
  self.keep_alive_at = now_ms(self) + KEEP_ALIVE_MS
  if code == "fenced" and self.holds_output then errors.fail(code, message) end
  if message then self.notify("warning: cannot renew the group's offsets: " .. message) end
end

--- Takes the lock.
function Checkpoint:open()
  local options, group = self.options, assert(self.options.group)
  self.notify = self.host.notify
  if options.store then
    self.location =
      location.of_store(options.store, self.script.reads, group, options, self.script.checkpoint)
  else
    self.location = location.of_directory(self.source, group, options)
  end
  local store = self.location.store
  self.file = store and must(core.checkpoint_open(store, self.location.name))
  self.group_offsets = self.location.committer and self.location.committer()
end

function Checkpoint:close()
  if self.group_offsets then self.group_offsets:close() end
  if self.file then self.file:close() end
  local own_store = self.location and self.location.kind ~= "store" and self.location.store
  if own_store then own_store:close() end
end

return Checkpoint
