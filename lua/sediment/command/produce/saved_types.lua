-- The types with which `produce` appends CSV or TSV to a topic. It reads no records to find them.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local history = require "sediment.command.produce.history"
local load_settings = require "sediment.topic.load_settings"

---@class sediment.saved_types
---@field why_not_typed? string why even a file cannot choose its types
---@field private topic sediment.topic
---@field private settings sediment.load_settings
---@field private is_untyped boolean the topic has records but no saved types, so the options decide
local SavedTypes = {}
SavedTypes.__index = SavedTypes

-- The next run would store the same columns as text.
local CLUSTER = "a cluster cannot save the types of the columns for the next run"

---@param topic sediment.topic
---@return sediment.saved_types
function SavedTypes.new(topic)
  local self = setmetatable({ topic = topic, settings = load_settings.read(topic) }, SavedTypes)
  -- A producer on a cluster may lack the permission to read.
  local is_unused = errors.catch(history.is_unused, topic)
  if is_unused then self.settings.types = {} end -- They are those of a run that has failed.
  self.is_untyped = not is_unused and not next(self.settings.types)
  self.why_not_typed = is_unused and not check.is_local(topic) and CLUSTER or nil
  return self
end

---@param layout sediment.csv_layout
---@return table<integer, sediment.column_type> by column
function SavedTypes:of(layout)
  local known = {}
  for i, name in ipairs(layout.names) do
    known[i] = self.settings.types[name]
    if self.is_untyped then
      known[i] = layout.types[i] == "booleans" and "nullable_booleans" or "text"
    end
  end
  return known
end

--- Call it before the first append.
---@param types table<string, sediment.column_type>
function SavedTypes:save(types)
  if self.is_untyped then return end
  for name, kind in pairs(types) do self.settings.types[name] = kind end
  load_settings.write(self.topic, self.settings)
end

return SavedTypes
