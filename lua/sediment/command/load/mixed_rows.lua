-- --keep-missing leaves rows as they are, so a load with another key or another type would make
-- a table with two kinds of rows.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local evidence = require "sediment.command.produce.evidence"
local saved_options = require "sediment.command.load.saved_options"
local text = require "sediment.command.terminal.text"

local mixed_rows = {}

local MIXED = "%s, but --keep-missing leaves %s of the table unchanged; load a file with all rows "
  .. "once, without that option%s"
local TYPE_CHANGE = "column '%s' has had %s so far, and now gets the type %s"

---@param kind sediment.column_type
---@return string
local function stored_as(kind)
  if evidence.undecided(kind) then return "text" end
  return kind == "nullable_booleans" and "booleans" or kind
end

---@param rows sediment.load.rows
---@return string? change
---@return string? advice
local function find_type_change(rows)
  for _, name in ipairs(check.sorted_keys(rows.types or {})) do
    local before, after = rows.known.earlier[name], stored_as(rows.types[name])
    if before and stored_as(before) ~= after then
      local undecided = evidence.undecided(before)
      local change = TYPE_CHANGE:format(name, undecided or stored_as(before), after)
      return change, undecided and ", or name the column in --text"
    end
  end
end

--- Fails if the key or a type changes, and the file lacks some of the table's rows.
---@param rows sediment.load.rows
---@param state? sediment.table
---@param changes sediment.load.changes
---@param settings sediment.load_settings those of the last load
function mixed_rows.check(rows, state, changes, settings)
  if not (state and rows.given.keep_missing) then return end
  local change, advice = saved_options.key_change(rows.given, settings.options), nil
  if not change then change, advice = find_type_change(rows) end
  if not change then return end
  local kept = errors.must(state:count()) - changes.changed - changes.unchanged
  if kept <= 0 then return end
  rows:doubt("mixed", MIXED, change, text.count(kept, "row"), advice or "")
end

return mixed_rows
