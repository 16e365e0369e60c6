-- Records which topics a job without a checkpoint has read and written. Its offsets can expire, or
-- be deleted with its group or its input, and it must then not take the next run for its first.
-- Failures are raised as error objects.
local errors = require "sediment.base.errors"
local job_topic = require "sediment.metadata.job_topic"
local output_warnings = require "sediment.job.output.warnings"
local records = require "sediment.job.records"

local must = errors.must

local PREFIX = "topics/"
local DENIED = "warning: without access to topic %s, the job cannot detect expired offsets: %s"
local LOST = "its offsets in topic '%s' are gone, but its output topic '%s' has records; " ..
  "the group was deleted or has expired, or that input was recreated"

---@class sediment.job.registration
---@field run sediment.job.stateless
---@field topic? sediment.topic
---@field text string the inputs and the outputs
local Registration = {}
Registration.__index = Registration

local function if_permitted(self, f)
  local _, message, code = errors.catch(f)
  if not code then return end
  if code ~= "unauthorized" and code ~= "policy" then errors.fail(code, message) end
  self.topic = nil
  self.run.notify(DENIED:format(job_topic.NAME, message))
end

---@param run sediment.job.stateless
---@return sediment.job.registration
function Registration.open(run)
  local self = { run = run, text = " " }
  if_permitted(self, function()
    local topic, texts = records.read(run.options.store, PREFIX)
    self.topic, self.text = topic, texts[run.options.group] or " "
  end)
  return setmetatable(self, Registration)
end

---@param role "input"|"output"
---@param topic string
---@return boolean
function Registration:has(role, topic)
  local list = self.text:match(role == "input" and "^%S*" or "%S*$")
  return ("," .. list .. ","):find("," .. topic .. ",", 1, true) ~= nil
end

--- Returns why the job would repeat its output if it read a topic from its start, or nil.
---@param input string a topic in which the group lacks commits
---@return string?
function Registration:objection(input)
  if not self:has("input", input) then return nil end
  for name in self.text:match "%S*$":gmatch "[^,]+" do
    local topic, message, code = self.run.options.store:topic(name)
    local is_used = code ~= "unknown_topic"
      and output_warnings.may_have_records(must(topic, message, code), self.run.cluster)
    if is_used then return LOST:format(input, name) end
  end
end

--- Call it once the group has commits for all inputs.
function Registration:update()
  local outputs = {}
  for name in pairs(self.run.history.outputs) do outputs[#outputs + 1] = name end
  table.sort(outputs)
  local text = table.concat(self.run.script.reads, ",") .. " " .. table.concat(outputs, ",")
  if text == self.text or not self.topic then return end
  if_permitted(self, function()
    local options = self.run.options
    records.write(options.store, self.topic, PREFIX .. options.group, text)
    self.text = text
  end)
end

return Registration
