-- Finds the records that a selector matches: in the state, among the dead letters, and in the
-- backlog. It keeps none of them. Each search ends when its `visit` returns true.
local Reader = require "sediment.queue.state.reader"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local latest = require "sediment.queue.take.latest"
local layout = require "sediment.queue.state.layout"
local redelivery = require "sediment.queue.dead_letters.redelivery"
local remote = require "sediment.local.remote"

local must = errors.must

local SLICE_MS = 4

---@class sediment.queue.search
---@field state sediment.queue.state
---@field which sediment.task_selector
---@field now integer
---@field is_latest boolean
---@field cursors table<integer, integer> when it began; later takes are in the state's log
---@field from integer the end of that log at the time
---@field pause_ms number when it next lets other coroutines run
local Search = {}
Search.__index = Search

---@param state sediment.queue.state
---@param which sediment.task_selector
---@return sediment.queue.search
function Search.new(state, which)
  state:refresh_unless_missing()
  must(state.table:update())
  local self = setmetatable({
    state = state, which = which, now = core.now(state.store), from = state.table:offset(0),
    cursors = {}, pause_ms = core.monotonic_ms() + SLICE_MS,
  }, Search)
  for p = 0, #state.readers - 1 do self.cursors[p] = state:cursor_offset(p) or 0 end
  self.is_latest = state.topic and layout.decode_counts(state.table:get(layout.COUNTS)).latest
  if self.is_latest then must(state:source():update()) end
  return self
end

local function pace(self)
  local scheduler = self.state.scheduler
  if core.monotonic_ms() < self.pause_ms or not scheduler:can_yield() then return end
  scheduler:sleep(1)
  if self.state:is_closed() then errors.fail("closed", self.state.CLOSED) end
  self.pause_ms = core.monotonic_ms() + SLICE_MS
end

local function may_have(self, ...)
  local wanted = self.which.state
  return not wanted or check.contains({ ... }, wanted)
end

--- Whether the selector matches a record in that state, and the queue would not drop it.
---@param record table
---@param name sediment.task_state
---@return boolean
function Search:matches(record, name)
  local which = self.which
  if which.state and which.state ~= name then return false end
  if which.key and which.key ~= record.key then return false end
  if which.partition and which.partition ~= record.partition then return false end
  if which.offset and which.offset ~= record.offset then return false end
  if name == "leased" or name == "dead" then return true end
  local deadline = record.headers and core.deadline(record.headers)
  if deadline and deadline <= self.now then return false end
  return not (self.is_latest and latest.is_superseded(self.state, record))
end

local function visit_entry(self, key, text, visit)
  local name = layout.state_of(key, self.now)
  if may_have(self, name) then
    for _, record in ipairs(layout.decode_task(text, self.state.topic_name)) do
      if self:matches(record, name) and visit(record, name, key) then return true end
    end
  end
  pace(self)
end

--- Workers move keys during the scan, so it also visits those that they have logged meanwhile.
---@param visit fun(record: table, name: sediment.task_state, key: string): any
---@return boolean? is_ended
function Search:in_state(visit)
  local tbl, prefixes = self.state.table, ""
  if may_have(self, "leased", "waiting") then prefixes = layout.TASKS end
  if may_have(self, "ready", "delayed") then prefixes = prefixes .. layout.DELAYED end
  for prefix in prefixes:gmatch "." do
    for key, text in tbl:range { prefix = prefix } do
      if visit_entry(self, key, text, visit) then return true end
    end
  end
  local to = must(tbl.topic:latest(0))
  for offset, key, text in tbl.topic:records { partition = 0, from = self.from } do
    if offset >= to then break end
    local is_present = text and prefixes:find(key:sub(1, 1), 1, true)
    if is_present and visit_entry(self, key, text, visit) then return true end
  end
end

---@param visit fun(record: table, letter: table, reader: sediment.queue.reader): any
---@return boolean? is_ended
function Search:in_dead_letters(visit)
  if not may_have(self, "dead") then return false end
  return redelivery.each(self.state, function(letter, record, reader)
    if self:matches(record, "dead") and visit(record, letter, reader) then return true end
    pace(self)
  end)
end

local function in_partition(self, reader, visit)
  local topic, p, wanted = reader.topic, reader.partition, self.which.offset
  local from, to = self.cursors[p], must(topic:latest(p))
  if wanted then from, to = math.max(from, wanted), math.min(to, wanted + 1) end
  while from < to do
    reader:seek(from, 0)
    local record, message, code = remote.call(self.state.store, reader.peek, reader, 0)
    if code == "offset_out_of_range" and must(topic:earliest(p)) > from then
      from = must(topic:earliest(p))
    else
      record = must(record, message, code)
      if not record then return false end
      local name = (layout.delay_of(record) or 0) > self.now and "delayed" or "ready"
      local is_task = not expired.is_marked(record.value, record.headers)
      if is_task and self:matches(record, name) and visit(record, name) then return true end
      from = record.offset + 1
    end
    pace(self)
  end
end

--- Visits the records that no worker had reached.
---@param visit fun(record: table, name: sediment.task_state): any
function Search:in_backlog(visit)
  if not may_have(self, "ready", "delayed") then return end
  local topic = self.state.topic --[[@as sediment.topic]]
  for p = 0, topic and #self.cursors or -1 do
    if p == (self.which.partition or p) then
      local reader = Reader.new(topic, self.state.topic_name, p)
      local is_ended, message, code = errors.catch(in_partition, self, reader, visit)
      if not self.state.life.closed then reader:close() end
      if must(is_ended, message, code) then return end
    end
  end
end

return Search
