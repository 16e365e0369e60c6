-- The next batch of a script with `on_batch`: the records that its run has handled since the last
-- commit. Sending them is the first step of the next commit, so the retry of a commit repeats it.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local job_script = require "sediment.job.script"
local mistakes = require "sediment.base.mistakes"
local transient = require "sediment.base.transient"
local unicode = require "sediment.base.unicode"

local must = errors.must

local MESSAGE_SHOWN = 1024 -- bytes
local FAILED = "%s (in on_batch, with a batch of %d that begins at %s-%d@%.0f)"
local UNCLEAR = "on_batch has returned %s; return nothing or true if the batch was delivered, " ..
  "and nil and a message to have it sent again"

---@class sediment.job.shipment
---@field run sediment.job.run
---@field limits sediment.job.batch_limits
---@field originals any a record buffer with the records as they were read
---@field spans { topic: string, partition: integer, last: integer }[] of that buffer
---@field bytes integer of those records
---@field records? table[] what the next call gets; nil once a call has had them
---@field assigned? table the source's partitions when the batch began
---@field is_rewound? boolean records were discarded since the last read, and will be read again
---@field is_behind? boolean the last read has returned as much as it could
---@field has_failed? boolean the last call
local Shipment = {}
Shipment.__index = Shipment

local function clear(self)
  self.originals:clear()
  self.spans, self.bytes, self.records = {}, 0, {}
end

local function keep_originals(self, buffer, first, last, topic, p)
  must(buffer:copy(first, last, self.originals))
  table.insert(self.spans, { topic = topic, partition = p, last = #self.originals })
  self.bytes = self.bytes + buffer:size(first, last)
end

--- Makes the run collect its records, which it still decodes one by one.
---@param run sediment.job.run
---@return sediment.job.shipment
function Shipment.new(run)
  local limits, call = run.script.batch, run.call
  local self = { run = run, limits = limits, originals = core.buffer() }
  clear(self)
  function run.call(buffer, first, last, handler, on_record, _, topic, p)
    local at, failure = call(buffer, first, last, handler, on_record, self.records, topic, p)
    if at > first then keep_originals(self, buffer, first, at - 1, topic, p) end
    return at, failure
  end
  run.source:limit_bytes(limits.max_bytes)
  return setmetatable(self, Shipment)
end

-- ---- filling ----

--- Call it after each read.
---@param max integer the records that it has asked for
function Shipment:note_read(max)
  local buffer = self.run.source.buffer
  local count = #buffer
  self.is_rewound = false
  self.is_behind = count >= max or count > 0 and buffer:size(1, count) >= self.limits.max_bytes
end

--- The bytes that are left.
---@return integer
function Shipment:room() return self.limits.max_bytes - self.bytes end

--- Whether a record of the last read fits. An empty batch takes one of any size.
---@param index integer
---@return boolean
function Shipment:can_take(index)
  return self.bytes == 0 or self.run.source.buffer:size(index, index) <= self:room()
end

-- ---- partitions ----

-- Returns the commit of each assigned partition. One without any gets its log start, or a later run
-- could not know that retention has deleted records during an outage.
local function commit_starts(run)
  local source, commits, starts = run.source, {}, {}
  for topic, positions in pairs(source:positions()) do
    commits[topic] = {}
    for p, position in pairs(positions) do
      local offset = source:require_committed(topic, p)
      if not offset then
        offset = math.min(position, must(source:log(topic, p):earliest(p)))
        starts[topic] = starts[topic] or {}
        starts[topic][p] = offset
      end
      commits[topic][p] = offset
    end
  end
  if next(starts) then run.positions:commit(starts) end
  return commits
end

-- `order` also reads ahead in partitions of which the batch has no record.
local function seek_all(source, commits)
  for topic, offsets in pairs(commits) do
    for p, offset in pairs(offsets) do source:seek_partition(topic, p, offset) end
  end
end

-- Discards all that was read since the last commit.
local function rewind(self, commits)
  local run = self.run
  for _, spans in ipairs { self.spans, run.in_hand or {} } do
    for _, span in ipairs(spans) do
      local offset = (commits[span.topic] or {})[span.partition]
      if offset then run.source:seek_partition(span.topic, span.partition, offset) end
      run.skipped:forget(span.topic, span.partition)
    end
  end
  if run.source.is_merged then seek_all(run.source, commits) end
  run.counts.records = run.counts.records - #self.originals
  run.handled, run.in_hand, self.is_rewound = {}, run.in_hand and {}, true
  clear(self)
end

--- Call it at the start, and before each call. After a rebalance, another member may have sent
--- newer records of a partition, which this batch must not follow.
function Shipment:follow_assignment()
  local source = self.run.source
  local assigned = source.group and source:assigned()
  if assigned == self.assigned then return end
  local commits = commit_starts(self.run)
  if self.spans[1] then rewind(self, commits) end
  self.assigned = assigned
end

-- ---- sending ----

-- A failed call may have edited its records, so each further call gets new ones.
local function take_records(self)
  local records = self.records
  self.records = nil
  if records then return records end
  -- declaration.lua has set `on_record` to a function that adds a record to a list.
  local add_to_batch, first = self.run.script.on_record, 1
  records = {}
  for _, span in ipairs(self.spans) do
    for i = first, span.last do
      add_to_batch(self.originals:record(i, span.topic, span.partition), records)
    end
    first = span.last + 1
  end
  return records
end

-- The result of a write that has succeeded. Under store:job, a handle stands for the file.
local function is_file(value)
  if type(value) ~= "userdata" then return false end
  local meta = getmetatable(value)
  return io.type(value) ~= nil or type(meta) == "table" and meta.__name == "FILE*"
end

-- Takes the results of xpcall. Returns nil if the batch was delivered. Otherwise it returns a
-- message, and whether the batch may have been delivered too, so that it must not be repeated.
local function failure_of(script, has_returned, ...)
  local result, reason = ...
  if not has_returned then return result, false end
  if result == true or select("#", ...) == 0 or is_file(result) then return nil end
  if result then return script.chunk .. ": " .. UNCLEAR:format(check.shown(result)), true end
  if reason == nil then reason = "on_batch has returned " .. tostring(result) end
  return script.chunk .. ": " .. job_script.message_of(reason), false
end

local function call_script(self)
  local run, records = self.run, take_records(self)
  local script = run.script
  run.batch:renew()
  run.host.begin_call()
  local failure, is_unclear =
    failure_of(script, xpcall(script.on_batch, script.handler, records, run.state))
  local file_failure = run.host.end_call(failure ~= nil)
  if not file_failure then return failure, is_unclear end
  if failure then return ("%s (%s)"):format(failure, file_failure), is_unclear end
  return script.chunk .. ": " .. file_failure, false
end

-- A receiver's response may have any length, and lines that would pass for others in a log.
local function describe(self, failure)
  local shown = unicode.abbreviate(failure, MESSAGE_SHOWN):gsub("%c+", " ")
  local span = self.spans[1]
  return FAILED:format(shown, #self.originals, span.topic, span.partition, self.originals:offset(1))
end

--- Calls `on_batch` if there are records, and raises its failure. Returns false if the host is
--- stopping, which leaves the records to the next run.
---@return boolean
function Shipment:send()
  local run, count = self.run, #self.originals
  self.has_failed = false
  if count == 0 then return true end
  if run.host.should_stop() then return false end
  self:follow_assignment()
  if not self.spans[1] then return true end
  local failure, is_unclear = call_script(self)
  if not failure then
    run.progress:add_many(count, (self.originals:measure(1, count)))
    clear(self)
    return true
  end
  if run.host.should_stop() and not is_unclear then return false end
  local is_lasting = is_unclear or mistakes.is(failure)
  self.has_failed, run.hook_failed, run.has_lasting_failure = true, true, is_lasting
  local message = describe(self, failure)
  return errors.fail("script", is_lasting and message or transient.note(message))
end

return Shipment
