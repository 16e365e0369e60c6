-- The topics that an exactly-once job both reads and writes. They are part of its state, so each
-- commit records a mark by which a recreated one is detected: its id, or on a cluster, whose topic
-- ids are unknown, a lower bound of its length. Failures are raised as error objects.
local core = require "sediment.core"
local must = require("sediment.base.check").or_throw

local CHANGED = "topic '%s', which the job reads and writes, was deleted or recreated"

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

local function hex(byte) return ("%02x"):format(byte:byte()) end

-- Returns the topic's id or length, or nil if it does not exist.
local function measure(outbox, name)
  local topic, message, code = outbox.store:topic(name)
  if code == "unknown_topic" then return nil end
  must(topic, message, code)
  if outbox.is_local then return "x" .. core.topic_id(topic):gsub(".", hex) end
  local length = 0
  for p = 0, must(topic:partitions()) - 1 do length = length + must(topic:latest(p)) end
  return length
end

local function after_commit(outbox, name, found)
  if type(found) ~= "number" then return found end
  local writes, target = outbox.writes, outbox.targets[name]
  for i = 1, outbox.length, 4 do
    if writes[i] == target then found = found + 1 end
  end
  return ("%.0f"):format(found)
end

local function matches(mark, found)
  return found == mark or type(found) == "number" and found >= (tonumber(mark) or 0)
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
      local found = measure(outbox, name)
      if not (self.deleted[name] or matches(mark, found)) then reason = CHANGED:format(name) end
      marks[name] = after_commit(outbox, name, found)
    end
  end
  for name in pairs(outbox.targets) do
    if past and past.reads[name] and past.outputs[name] and not self.marks[name] then
      marks[name] = after_commit(outbox, name, measure(outbox, name))
    end
  end
  return marks, reason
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
