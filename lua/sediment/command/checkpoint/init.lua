-- `checkpoint = true`: saves a script's state together with its positions, and resumes from them.
--
-- The records come from a source without a group, which reads every partition. The group's commits
-- only mirror the checkpoint, for monitoring. Methods return nil, message, code on failure.
local core = require "sediment.core"
local check = require "sediment.check"
local anchors = require "sediment.command.checkpoint.anchors"
local Budget = require "sediment.command.checkpoint.budget"
local inputs = require "sediment.command.checkpoint.inputs"

local must = check.or_throw

---@class sediment.checkpoint
---@field script table
---@field source table
---@field notify fun(message: string)
---@field location sediment.checkpoint.location
---@field file any
---@field committer? table
---@field budget sediment.checkpoint.budget
---@field positions table<string, table<integer, sediment.checkpoint.position>>
---@field backlog sediment.checkpoint.input[] the partitions yet to be read up to their `log_end`
---@field began integer when the backlog was determined, in Unix seconds
---@field caught_up integer every record appended before this time has been read
---@field roots table[] the state, and the tables that `init` put into it
---@field paths sediment.checkpoint.path[] where it put them
---@field unsaved boolean
local Checkpoint = {}
Checkpoint.__index = Checkpoint

local SETTINGS = { "schema", "topics", "isolation", "key" }

--- What a saved state depends on, besides the records.
---@param script table
---@return table<string, string>
local function settings_of(script)
  local topics = table.move(script.reads, 1, #script.reads, 1, {})
  table.sort(topics)
  return {
    schema = script.schema or "", topics = table.concat(topics, ", "),
    isolation = script.isolation or "committed", key = script.key and "a function" or "none",
  }
end

---@param positions table
---@param of { topic: string, partition: integer }
---@return sediment.checkpoint.position?
local function position_of(positions, of) return (positions[of.topic] or {})[of.partition] end

---@param self sediment.checkpoint
---@param saved table
---@return string? reason why the run cannot resume
local function obstacle(self, saved)
  local settings, unmatched = settings_of(self.script), 0
  for _, name in ipairs(SETTINGS) do
    if saved[name] ~= settings[name] then
      return ("the script's %s changed from %s to %s"):format(
        name, check.shown(saved[name]), check.shown(settings[name]))
    end
  end
  for _, partitions in pairs(saved.positions) do
    for _ in pairs(partitions) do unmatched = unmatched + 1 end
  end
  for _, input in ipairs(self.backlog) do
    local position = position_of(saved.positions, input)
    if position then
      local reason = inputs.obstacle(input, position, (os.time() - saved.caught_up) * 1000)
      if reason then return reason end
      unmatched = unmatched - 1
    end
  end
  return unmatched > 0 and "a topic was recreated with fewer partitions" or nil
end

---@param self sediment.checkpoint
---@return table? saved, string? reason
local function load(self)
  local loaded, message, code = self.file:load()
  if code == "not_found" then
    local has_run = self.location.has_commits and self.location.has_commits()
    return nil, has_run and "resync: the group has commits, but no checkpoint" or nil
  end
  if code == "corrupt" then return nil, "the checkpoint is corrupt (" .. message .. ")" end
  must(loaded, message and "cannot read the checkpoint: " .. message ..
    "\n  (--from earliest starts over)", code)
  local saved = self.file:decode {}
  local reason = obstacle(self, saved)
  return not reason and saved or nil, reason
end

---@param self sediment.checkpoint
---@param saved table<string, table<integer, sediment.checkpoint.position>>
local function seek(self, saved)
  self.positions = {}
  for _, input in ipairs(self.backlog) do
    local position = position_of(saved, input) or { offset = input.start, floor = input.floor }
    if position.offset < input.start then
      self.notify(("warning: %s: offsets %.0f to %.0f were deleted before they were read, " ..
        "so the state lacks them"):format(input.name, position.offset, input.start - 1))
      position.offset = input.start
    end
    position.id, position.floor = input.id, input.floor
    self.positions[input.topic] = self.positions[input.topic] or {}
    self.positions[input.topic][input.partition] = position
    must(self.source:pause(input.topic, input.partition, true))
    must(self.source:seek_partition(input.topic, input.partition, position.offset))
  end
  -- The source detects changes from its seek on; this covers the time since the checks.
  for _, input in ipairs(self.location.kind == "store" and self.location.inputs() or {}) do
    local position = position_of(self.positions, input)
    must(nil, position and inputs.obstacle(input, position, 0), "resync")
  end
end

--- Positions the source, and replaces the contents of `state` if there is a usable checkpoint.
---@param state table as the script's `init` left it
---@param from any start there with an empty state; nil resumes
---@param reason? string why, if `from` is given
function Checkpoint:begin(state, from, reason)
  self.began = os.time()
  self.roots, self.paths = anchors.find(state)
  self.backlog = self.location.inputs()
  local saved
  if from == nil then saved, reason = load(self) end
  if saved then self.file:decode(anchors.emptied(state, saved.anchors)) end
  self.budget = Budget.new(core.monotonic_ms())
  self.caught_up, self.unsaved = saved and saved.caught_up or self.began, not saved
  seek(self, saved and saved.positions or {})
  if from ~= nil then must(self.source:seek(from)) end
  if not reason then return true end
  self.notify(reason .. "; starting again from an empty state")
  return self:save()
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
  local now = os.time()
  local list = must(self.source:read(max, timeout_ms))
  if not list[1] then self.caught_up = now end
  return list
end

--- Like the source's `read`. Without a timeout, it ends where the logs ended at `begin`.
---@param max integer
---@param timeout_ms integer
function Checkpoint:read(max, timeout_ms)
  local list = read_backlog(self, max)
  if not list[1] then
    self.caught_up = math.max(self.caught_up, self.began)
    if timeout_ms > 0 then list = read_new(self, max, timeout_ms) end
  end
  self.unsaved = self.unsaved or list[1] ~= nil
  if self.location.kind == "store" then return list end
  -- Other logs can be replaced, or lose their tail, without any change of their id.
  for _, span in ipairs(list) do
    local position = position_of(self.positions, span)
    if position then position.witness = inputs.witness(self.source.buffer:record(span.last)) end
  end
  return list
end

---@return boolean
function Checkpoint:may_save() return self.budget:available(core.monotonic_ms()) >= 0 end

---@param self sediment.checkpoint
local function write(self)
  local header, roots = {}, table.move(self.roots, 1, #self.roots, 1, {}) -- Saving extends it.
  local saved = settings_of(self.script) --[[@as table]]
  saved.positions, saved.caught_up, saved.anchors = self.positions, self.caught_up, self.paths
  for _, partitions in pairs(self.location.kind == "store" and self.positions or {}) do
    for p, position in pairs(partitions) do
      header[#header + 1] = { partitions[0].id, p, inputs.checked(position) }
    end
  end
  local done, message, code = self.file:save(header, { saved }, roots)
  must(done, message and "cannot save the checkpoint: " .. message, code)
  self.unsaved = false
end

--- Unlike a consumer, the reader of a directory does not notice that compaction overtakes it.
---@param self sediment.checkpoint
local function check_directory(self)
  local input = self.location.inputs()[1]
  if input.floor < inputs.checked(assert(position_of(self.positions, input))) then return end
  must(nil, input.name .. " was compacted while it was being read", "resync")
end

---@param handled? table<string, table<integer, integer>> the offsets that moved since the last
--- save; by default, everything that was read has been handled
function Checkpoint:save(handled)
  local began = core.monotonic_ms()
  if self.location.kind == "directory" then check_directory(self) end
  local offsets = handled or must(self.source:positions())
  for topic, partitions in pairs(offsets) do
    for p, offset in pairs(partitions) do
      local position = self.positions[topic][p] or { offset = offset, floor = -1 }
      self.positions[topic][p], position.offset = position, offset
    end
  end
  if self.unsaved then write(self) end
  if self.committer and next(offsets) then
    local done, message, code = self.committer:commit(offsets)
    must(done, message and "the checkpoint is saved, but the commit failed: " .. message, code)
  end
  self.budget:spend(began, core.monotonic_ms())
  return true
end

--- Takes the lock. Call `close` even if this fails.
---@param locate fun(): sediment.checkpoint.location
function Checkpoint:open(locate)
  self.location = locate()
  self.file = must(core.checkpoint_open(self.location.store, self.location.name))
  self.committer = self.location.committer and self.location.committer()
  return true
end

function Checkpoint:close()
  if self.committer then self.committer:close() end
  if self.file then self.file:close() end
  if self.location and self.location.kind ~= "store" then self.location.store:close() end
end

for _, name in ipairs { "open", "begin", "read", "save" } do
  local method = Checkpoint[name]
  Checkpoint[name] = function(...) return check.catch(method, ...) end
end

---@param script table
---@param source table
---@param notify fun(message: string)
---@return sediment.checkpoint
function Checkpoint.new(script, source, notify)
  return setmetatable({ script = script, source = source, notify = notify }, Checkpoint)
end

return Checkpoint
