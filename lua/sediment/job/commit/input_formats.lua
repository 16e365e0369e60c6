-- Notices that a declaration has changed what a job with a state gets from an input. Nobody has
-- edited the script, so the job neither starts again unasked, nor mixes two kinds of records.
local check = require "sediment.base.check"
local declared = require "sediment.topic.declared"
local job_commit = require "sediment.metadata.job_commit"
local records = require "sediment.format.records"

local input_formats = {}

local OPTIONS = { "format", "key_format" }
local CONFIGS = { format = "format", key_format = "key.format" }
local BYTES = "string"
local CHANGED = "the %s of topic '%s' has changed from %s to %s since the job's last commit; "
  .. "to get its records as before, add %s = \"%s\" to the script"

--- The format that an option, which may be a table by topic, gives a topic.
---@param option? string|table<string, string>
---@param topic string
---@return string
function input_formats.name_of(option, topic)
  return check.keyword(records.named(option, topic)) or BYTES
end

-- Whether the script itself decides it, by an option or by its definition of the topic.
local function is_decided_by_script(script, option, topic)
  local given = records.named((script.unformatted or script)[option], topic)
  local defined = declared.defined_in(script, topic)
  return given ~= nil or defined ~= nil and defined[CONFIGS[option]] ~= nil
end

local function has_read(positions)
  for _, at in pairs(positions or {}) do
    if at.offset > (at.first or 0) then return true end
  end
  return false
end

--- Compares one format of an input with that of the last commit.
---@param script table
---@param option "format"|"key_format"
---@param topic string
---@param last { name: string, may_be_declared: boolean, positions?: table }
---@return "same"|"edited"|"declared" cause
---@return string? reason with "declared"
function input_formats.compare(script, option, topic, last)
  local name = input_formats.name_of(script[option], topic)
  if name == last.name then return "same" end
  local was_removed = name == BYTES and not last.may_be_declared
  if was_removed or is_decided_by_script(script, option, topic) then return "edited" end
  if not has_read(last.positions) then return "same" end
  return "declared", CHANGED:format(CONFIGS[option], topic, last.name, name, option, last.name)
end

-- ---- a job with tables ----

local function item_of(topic, option) return topic .. "/" .. CONFIGS[option] end

--- The word `formats` of the job's record.
---@param script table
---@return string?
function input_formats.describe(script)
  local items = {}
  for _, topic in ipairs(script.reads) do
    for _, option in ipairs(OPTIONS) do
      local name = input_formats.name_of(script[option], topic)
      local mark = is_decided_by_script(script, option, topic) and "" or "+"
      if name ~= BYTES then items[item_of(topic, option)] = mark .. name end
    end
  end
  return job_commit.format_map(items)
end

--- Returns why the job must stop, if a declaration has changed.
---@param script table
---@param record sediment.job.commit the words of the job's record
---@param positions sediment.job.position_map
---@return string?
function input_formats.find_change(script, record, positions)
  if not record.exempt then return nil end -- A record of format 5 does not have the formats.
  local items, inputs = job_commit.map_of(record.formats), job_commit.map_of(record.inputs)
  for _, topic in ipairs(script.reads) do
    for _, option in ipairs(OPTIONS) do
      local mark, name = (items[item_of(topic, option)] or BYTES):match "^(%+?)(.*)$"
      local _, reason = input_formats.compare(script, option, topic, {
        name = name, may_be_declared = mark == "+", positions = inputs[topic] and positions[topic],
      })
      if reason then return reason end
    end
  end
end

return input_formats
