-- The types that columns have in a table's rows, for those without a saved type. All rows count,
-- and the majority decides, so that one row that a program has written does not change a column.
local core = require "sediment.core"
local tuple = require "sediment.format.tuple"

local stored_types = {}

--- How many rows have each type in a column.
---@class sediment.type_counts
---@field text? integer
---@field numbers? integer
---@field booleans? integer
---@field empty? integer have the text "", which an untyped column of numbers has too
---@field null? integer

--- With --value, only the parts of the key have types.
---@param state sediment.table
---@param layout sediment.csv_layout
---@param columns integer[]
---@return table<integer, sediment.type_counts> by column
function stored_types.count(state, layout, columns)
  local by_column, by_member = {}, {}
  for _, i in ipairs(columns) do
    by_column[i] = {}
    by_member[layout.names[i]] = by_column[i]
  end
  if not layout.value then
    for _, value in state:pairs() do core.count_types(value, by_member) end
    return by_column
  end
  local by_part = {}
  for n, i in ipairs(layout.parts) do by_part[n] = by_column[i] end
  for key in state:pairs() do core.count_types(tuple.text(key) or "", by_part) end
  return by_column
end

---@param counts sediment.type_counts
---@return sediment.column_type? nil if no row has a value
function stored_types.majority(counts)
  local best, most = nil, 0
  for _, kind in ipairs { "text", "numbers", "booleans" } do
    if (counts[kind] or 0) > most then best, most = kind, counts[kind] end
  end
  return best
end

return stored_types
