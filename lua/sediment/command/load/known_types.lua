-- The types that a table has for the columns of a file: the saved ones, or else those of its rows.
local stored_types = require "sediment.command.load.stored_types"

---@class sediment.load.known_types
---@field saved table<string, sediment.column_type>
---@field earlier table<string, sediment.column_type> those, and the columns that are empty so far
---@field state? sediment.table
---@field prefers_text boolean a column is text if any stored row has text there
---@field overruled table<string, true> the columns in which that has overruled the majority
local KnownTypes = {}
KnownTypes.__index = KnownTypes

---@param saved table<string, sediment.column_type>
---@param state? sediment.table nil if there is none yet
---@param prefers_text boolean
---@return sediment.load.known_types
function KnownTypes.new(saved, state, prefers_text)
  local self = { saved = saved, state = state, prefers_text = prefers_text, overruled = {} }
  self.earlier = setmetatable({}, { __index = saved })
  return setmetatable(self, KnownTypes)
end

--- Release 0.9.0 stored a null for a marker of --null among booleans. Such a column keeps them.
---@param counts sediment.type_counts
---@param named? sediment.column_type by an option
---@param has_markers boolean
---@return sediment.column_type?
local function type_of(counts, named, has_markers)
  local kind = stored_types.majority(counts)
  local has_null_flags = (named or kind) == "booleans" and has_markers and counts.null
  return has_null_flags and "nullable_booleans" or kind
end

--- Whether rows have text in a column that would get another type. The file could give it one by
--- rows that --last-wins has never stored.
---@param counts sediment.type_counts
---@param kind? sediment.column_type
---@param given table
---@return boolean
local function has_other_text(counts, kind, given)
  if not (counts.text or counts.empty) then return false end
  if not kind then return given.last_wins == true end
  return kind ~= "text"
end

---@param layout sediment.csv_layout
---@param given table the command line
---@return table<integer, sediment.column_type> by column
function KnownTypes:of(layout, given)
  local known, unknown = {}, {}
  for i, name in ipairs(layout.names) do
    known[i] = self.saved[name]
    if not known[i] then unknown[#unknown + 1] = i end
  end
  if not (self.state and unknown[1]) then return known end
  for i, counts in pairs(stored_types.count(self.state, layout, unknown)) do
    local named = layout.types[i]
    known[i] = type_of(counts, named, given.null ~= nil)
    if self.prefers_text and not named and has_other_text(counts, known[i], given) then
      known[i], self.overruled[layout.names[i]] = "text", true
    end
    if counts.empty and not (known[i] or named) then self.earlier[layout.names[i]] = "empty" end
  end
  return known
end

return KnownTypes
