-- --drop-fields. A file that lacks a field of all stored rows may be another table's, or have a
-- renamed column, which the table's views would miss.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local unicode = require "sediment.base.unicode"

local dropped_fields = {}

local NAMES_SHOWN = 300 -- bytes
local REFUSED = "%s has the %s '%s', but no row of %s has. If this is the right file, "
  .. "pass --drop-fields"

-- A value that is not a JSON object has none.
local function fields_of(value) return core.json_object(value) or {} end

local function remove_fields_of_file(candidates, rows)
  for name, kind in pairs(rows.types or {}) do
    if kind:find "booleans" then candidates[name] = nil end -- Its empty fields are left out.
  end
  for _, value, row in rows.spool:entries() do
    if not rows.target:is_replaced(row) then
      for name in pairs(fields_of(value)) do candidates[name] = nil end
    end
    if not next(candidates) then return end
  end
end

-- Usually the first stored row and the first row of the file decide.
local function find(rows, state)
  local candidates
  for _, value in state:pairs() do
    local fields = fields_of(value)
    if not candidates then
      candidates = fields
      remove_fields_of_file(candidates, rows)
    end
    for name in pairs(candidates) do candidates[name] = fields[name] end
    if not next(candidates) then break end
  end
  return check.sorted_keys(candidates or {})
end

--- The saved columns of booleans that the file lacks. No field of theirs need be in every stored
--- row, since an empty one is left out.
---@param rows sediment.load.rows
---@return string[]
function dropped_fields.flags(rows)
  local candidates = {}
  for name, kind in pairs(rows.known.saved) do
    if kind:find "booleans" then candidates[name] = true end
  end
  if rows.count == 0 or not next(candidates) then return {} end
  remove_fields_of_file(candidates, rows)
  return check.sorted_keys(candidates)
end

--- Fails if a field of every stored row, or a column of booleans, is in no row of the file.
---@param rows sediment.load.rows
---@param state? sediment.table
---@param changes sediment.load.changes
function dropped_fields.check(rows, state, changes)
  if rows.given.drop_fields or rows.count == 0 or not state then return end
  local names = changes.unchanged > 0 and {} or find(rows, state) -- Such a row has those fields.
  local subject = names[1] and "every row of the table" or "the table"
  if not names[1] then names = dropped_fields.flags(rows) end
  if not names[1] then return end
  local list = unicode.abbreviate(table.concat(names, "', '"), NAMES_SHOWN)
  errors.fail("policy", REFUSED, subject, names[2] and "fields" or "field", list, rows:place())
end

return dropped_fields
