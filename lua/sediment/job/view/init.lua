-- The job of a script with `views`. A record only tells it which key to look at: the function gets
-- the current row. So the job may commit output before its position, and needs no history. It also
-- reads the views' own topics, to undo outside writes and to update the views of views.
local OwnWrites = require "sediment.job.view.own_writes"
local Source = require "sediment.job.view.source"
local View = require "sediment.job.view.table"
local declaration = require "sediment.job.view.declaration"
local errors = require "sediment.base.errors"
local groups = require "sediment.job.view.groups"
local json = require "sediment.table.values.json"
local optional_module = require "sediment.base.optional_module"
local rebuild = require "sediment.job.view.rebuild"
local records = require "sediment.format.records"
local scans = require "sediment.job.view.scans"
local schedule = require "sediment.job.commit.schedule"
local start = require "sediment.job.view.start"

local HUGE = math.huge
local PACED_COMMIT_BYTES = 256 * 1024 -- A transaction's commit cannot yield.

---@class sediment.view.job
---@field run sediment.job.run
---@field plan sediment.view.plan
---@field views sediment.view[] in the plan's order
---@field by_name table<string, sediment.view>
---@field buffers sediment.view.buffer[] of the views and the memos
---@field sources table<string, sediment.view.source>
---@field topics sediment.topic[] of the inputs, the views and the memos
---@field log_starts number their sum
---@field bytes number of the writes since the last commit
---@field most_bytes number at which it commits
---@field pace fun() lets other coroutines run
---@field decode fun(text: string): any
---@field encode fun(value: any): string
---@field rounds integer how often a single run may still read what it has written
---@field early_rounds integer how often it must do that before a rebuild resumes
---@field early_serial? integer the commit that has all records of that round
---@field is_behind? boolean this step has not reached the end of a view's topic
---@field turns integer slices so far
---@field status? sediment.view.status as of the last commit
local Job = {}
Job.__index = Job

local function nothing() end

-- ---- starting ----

---@param run sediment.job.run
---@return sediment.view.job
function Job.new(run)
  local decode, encode = json.new_sorted(optional_module "cjson")
  start.lock(run)
  return setmetatable({
    run = run, plan = run.script.plan, views = {}, by_name = {}, sources = {}, topics = {},
    buffers = {}, bytes = 0, most_bytes = HUGE, pace = run.host.pace or nothing,
    turns = 0, rounds = run.script.plan.depth, decode = Source.decoder(decode), encode = encode,
  }, Job)
end

--- Opens the tables. Returns why the views must be rebuilt, if their memos show a reason.
---@return string?
function Job:open()
  local run, script = self.run, self.run.script
  local formats = records.new(script, script.reads, run.options.store)
  for i, name in ipairs(script.reads) do self.topics[i] = run.source.topics[name] end
  for i, name in ipairs(self.plan.order) do
    for _, input in ipairs(declaration.inputs(script.views[name])) do
      self.sources[input] = self.sources[input]
        or Source.open(self, input, formats and formats.values[input])
    end
    local view = View.open(self, name, script.views[name])
    self.views[i], self.by_name[name] = view, view
    table.insert(self.topics, view.memo.target.topic)
    self.buffers[2 * i - 1], self.buffers[2 * i] = view.out, view.memo
  end
  self.log_starts = start.sum_of_log_starts(self.topics)
  return start.inspect(self)
end

--- Call it once the source is positioned, and commit next.
---@param must_rebuild boolean
function Job:begin(must_rebuild)
  local run, positions = self.run, self.run.source:positions()
  self.early_rounds = must_rebuild and 0 or self.plan.depth
  for _, view in ipairs(self.views) do
    view.own_writes = OwnWrites.new(run.source.topics[view.name], positions[view.name])
    if must_rebuild then
      rebuild.begin(view, run.from ~= nil)
      start.claim(view)
    else
      rebuild.resume(view)
    end
  end
end

--- Whether a topic was deleted, which can make any call fail.
---@return boolean
function Job:has_lost_topic()
  return select(3, errors.catch(start.sum_of_log_starts, self.topics)) == "unknown_topic"
end

-- ---- committing ----

---@return boolean
function Job:is_full() return self.bytes >= self.most_bytes end

--- Whether a loop over keys must end for now.
---@return boolean
function Job:must_pause()
  local run = self.run
  return self.bytes >= self.most_bytes or run.pause_at < HUGE and run.now() >= run.pause_at
end

-- Those that it reads come before it.
local function first_unbuilt(self)
  for _, view in ipairs(self.views) do
    if view.phases then return view end
  end
end

--- Call it before each commit. Returns whether there is anything to write.
---@return boolean
function Job:prepare_commit()
  local outputs, has_writes = self.run.output.history.outputs, false
  for _, view in ipairs(self.views) do
    groups.flush(view)
    view.out:drop_unchanged()
    view.own_writes:expect(#view.out.keys)
  end
  for _, buffer in ipairs(self.buffers) do
    if buffer.keys[1] then outputs[buffer.target.name], has_writes = true, true end
  end
  if not has_writes then self:clear() end
  for name, source in pairs(self.sources) do
    if not self.by_name[name] then source:secure() end
  end
  return has_writes
end

---@param tx sediment.transaction
function Job:send(tx)
  for _, buffer in ipairs(self.buffers) do buffer:send(tx) end
end

--- Call it after a commit.
function Job:clear()
  for _, buffer in ipairs(self.buffers) do buffer:clear() end
  local paced = self.run.host.pace and PACED_COMMIT_BYTES
  self.bytes, self.most_bytes = 0, math.min(self.run.output.full, paced or HUGE)
end

--- Adds the state of the views to the facts of a commit.
---@param facts sediment.job.commit
function Job:describe(facts)
  local failing, scan, storage = 0, scans.first_by(self.views, "since"), self.run.storage
  for _, view in ipairs(self.views) do failing = failing + view.failing end
  facts.views, facts.reads, facts.failing = self.plan.code, #self.run.script.reads, failing
  facts.building, facts.pending = first_unbuilt(self) ~= nil, scan and scan.since
  self.run.counts.failing_rows = failing
  self.status = {
    code = facts.views, is_complete = not facts.building, failing = failing,
    pending = facts.pending, serial = storage.serial, epoch = storage.epoch,
  }
end

-- ---- records ----

-- A commit within a record does not cover it, so the next run would repeat it.
local function make_room(self)
  if self.bytes >= self.most_bytes then schedule.commit(self.run) end
end

local function take_change(self, source, key)
  local sender = self.by_name[source.name]
  for _, view in ipairs(self.views) do
    if not rebuild.is_waiting(view, sender) then
      make_room(self)
      if view.source == source then view:refresh(key) end
      if view.with[source.name] then view:refresh_readers(source.name, key) end
    end
  end
end

local function undo_outside_write(view, key)
  if not rebuild.is_waiting(view) then return view:repair(key) end
  if view.is_first then view.out:set(key, nil) end -- Any other rebuild looks for such keys.
end

--- Handles some records of the source's buffer, and returns the index of the next.
---@param buffer any
---@param first integer
---@param last integer
---@param topic string
---@param p integer
---@return integer
function Job:handle(buffer, first, last, topic, p)
  make_room(self)
  local view, source = self.by_name[topic], self.sources[topic]
  local unchecked = view and view.own_writes:first_unchecked(p) or HUGE
  if view and errors.must(view.own_writes.topic:latest(p)) > buffer:offset(last) + 1 then
    self.is_behind = true
  end
  if not source and buffer:offset(last) < unchecked then return last + 1 end
  for i = first, last do
    local record = buffer:record(i, topic, p)
    local key = record.key
    if record.offset >= unchecked then
      view.own_writes:note_checked(p, record.offset)
      if key then undo_outside_write(view, key) end
    end
    if key and source and not source:is_repeated(record) then take_change(self, source, key) end
    if self:must_pause() then return i + 1 end
  end
  return last + 1
end

-- ---- work between records ----

---@return boolean
function Job:has_work()
  for _, view in ipairs(self.views) do
    if view.phases or next(view.scans) then return true end
  end
  return false
end

local function rebuild_slice(self, view)
  if not rebuild.slice(view) then return end
  for _, each in ipairs(first_unbuilt(self) and {} or self.views) do rebuild.finish(each) end
  schedule.commit(self.run)
  local source = self.sources[view.name]
  if source then source:note_ends() end -- What a rebuild writes is no new row.
end

-- A bad row may have stopped the rebuild, so its correction must first pass through all views.
local function end_early_round_if_reached(self)
  local run, scan = self.run, scans.first_by(self.views, "since")
  if run.positions.inputs[run.positions.backlog] then return end
  self.early_serial = self.early_serial or run.storage.serial + 1
  if scan and scan.since <= self.early_serial then return end
  schedule.commit(run)
  run.positions:extend(self.by_name)
  self.early_rounds, self.early_serial = self.early_rounds - 1, nil
end

-- The rebuild and all scans take turns, since each can be long.
local function take_slice(self)
  local run, unbuilt = self.run, first_unbuilt(self)
  if unbuilt and self.early_rounds > 0 then
    end_early_round_if_reached(self)
    unbuilt = nil
  end
  local scan, view, prefix = scans.first_by(self.views, "turn")
  if not (scan or unbuilt) then return end
  make_room(self)
  if scan and scan.ready > run.storage.serial then schedule.commit(run) end
  schedule.note_change(run)
  self.turns = self.turns + 1
  if not scan or unbuilt and self.turns % 2 == 1 then return rebuild_slice(self, unbuilt) end
  scan.turn = self.turns
  view:scan(prefix)
  if not self:has_work() then schedule.commit(run) end
end

--- Ends each step. Returns true if even a single run must continue, with such work or with what it
--- has written to the views.
---@param has_read boolean
---@return boolean
function Job:work(has_read)
  local run = self.run
  if start.sum_of_log_starts(self.topics) ~= self.log_starts then
    errors.fail("resync", start.NEW_LOGS)
  end
  local is_behind = self.is_behind -- Slices can write more than the job reads between them.
  self.is_behind = false
  if self:has_work() then
    if not is_behind then take_slice(self) end
    return true
  end
  if has_read or run.options.follow then return false end
  schedule.commit(run)
  if self:has_work() then return true end
  self.rounds = self.rounds - 1
  return self.rounds >= 0 and run.positions:extend(self.by_name)
end

return Job
