-- The topics that an exactly-once job both reads and writes, and without a checkpoint all tables
-- that it writes. They are part of its state, so each commit records a mark by which a recreated
-- one is detected (marks.lua). Failures are raised as error objects.
local errors = require "sediment.base.errors"
local topic_marks = require "sediment.job.commit.topic_marks"

local must = errors.must

local CHANGED = "topic '%s', which has some of the job's state, was deleted or recreated"

---@alias sediment.job.marks table<string, string>

---@class sediment.job.own_topics
---@field outbox sediment.job.outbox
---@field marks sediment.job.marks those of the last commit
---@field deleted table<string, true> by the script itself since then, which is no loss
local OwnTopics = {}
OwnTopics.__index = OwnTopics

---@param outbox sediment.job.outbox
---@return sediment.job.own_topics
function OwnTopics.new(outbox)
  return setmetatable({ outbox = outbox, marks = {}, deleted = {} }, OwnTopics)
end

local function count_writes(outbox, name)
  local writes, target, count = outbox.writes, outbox.targets[name], 0
  for i = 1, outbox.length, 4 do
    if writes[i] == target then count = count + 1 end
  end
  return count
end

-- Returns the next commit's mark, or nil if the topic does not exist, and whether `old` fits.
local function measure(outbox, name, old)
  local topic, message, code = outbox.store:topic(name)
  if code == "unknown_topic" then return nil, false end
  must(topic, message, code)
  if outbox.is_local then return topic_marks.of_local(topic, old) end
  return topic_marks.on_cluster(topic, old, count_writes(outbox, name))
end

--- Returns the marks for the next commit, and the reason if a topic has changed since the last.
--- A topic is checked only once the script has opened it, since an edited one may not need it.
---@param past? sediment.job.history may have further topics
---@param checks_all? boolean
---@return sediment.job.marks, string? reason
function OwnTopics:check(past, checks_all)
  local outbox, marks, reason = self.outbox, {}, nil
  for name, mark in pairs(self.marks) do
    marks[name] = mark
    if checks_all or outbox.targets[name] or self.deleted[name] then
      local new, is_same = measure(outbox, name, mark)
      if not (self.deleted[name] or is_same) then reason = CHANGED:format(name) end
      marks[name] = new
    end
  end
  for name, target in pairs(outbox.targets) do
    local is_state = past and (past.reads[name] or outbox.owns_tables and target.has_table)
    if past and is_state and past.outputs[name] and not self.marks[name] then
      marks[name] = measure(outbox, name)
    end
  end
  return marks, reason
end

--- Whether the next commit appends a topic's first records, which only a later mark can describe.
---@param marks sediment.job.marks
---@return boolean
function OwnTopics:needs_another_commit(marks)
  for name, mark in pairs(marks) do
    if topic_marks.lacks_witness(mark) and count_writes(self.outbox, name) > 0 then return true end
  end
  return false
end

--- For a commit, whose metadata is limited in size.
---@param marks sediment.job.marks
---@return string?
function OwnTopics.format(marks)
  local items = {}
  for name, mark in pairs(marks) do items[#items + 1] = name .. ":" .. mark .. "," end
  table.sort(items)
  return (table.concat(items):sub(1, 1000):match "^(.*),")
end

---@param text? string from `format`
function OwnTopics:merge(text)
  for name, mark in (text or ""):gmatch "([^,:]+):(%w+)" do self.marks[name] = mark end
end

return OwnTopics
