-- The types with which `produce` appends CSV or TSV to a topic. It reads no records to find them.
local check = require "sediment.base.check"
local declared = require "sediment.topic.declared"
local errors = require "sediment.base.errors"
local history = require "sediment.command.produce.history"
local load_settings = require "sediment.topic.load_settings"

---@class sediment.saved_types
---@field why_not_typed? string why even a file cannot choose its types
---@field is_untyped boolean the topic has records, but neither saved types nor a declared format
---@field private topic sediment.topic
---@field private settings sediment.load_settings
local SavedTypes = {}
SavedTypes.__index = SavedTypes

-- The next run would store the same columns as text.
local CLUSTER = "a cluster cannot save the types of the columns for the next run"
local UNKNOWN = "the topic has records, but has not saved the types of their fields"

---@param store sediment.store
---@param name string
---@param topic sediment.topic
---@return sediment.saved_types
function SavedTypes.new(store, name, topic)
  local self = setmetatable({ topic = topic, settings = load_settings.read(topic) }, SavedTypes)
  -- A producer on a cluster may lack the permission to read.
  local is_unused = errors.catch(history.is_unused, topic)
  if is_unused then self.settings.types = {} end -- They are those of a run that has failed.
  local lacks_types = not is_unused and not next(self.settings.types)
  local format, key_format = declared.find(store, name, topic)
  self.is_untyped = lacks_types and not (format or key_format)
  if lacks_types then self.why_not_typed = UNKNOWN end
  if is_unused and not check.is_local(topic) then self.why_not_typed = CLUSTER end
  return self
end

---@param layout sediment.csv_layout
---@return table<integer, sediment.column_type> by column
function SavedTypes:of(layout)
  local known = {}
  for i, name in ipairs(layout.names) do
    known[i] = self.settings.types[name]
    if self.is_untyped and layout.types[i] == "booleans" then known[i] = "nullable_booleans" end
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
