-- A load that lacks --booleans would replace false with "false" or 0, which are true in Lua. The
-- table's policy script could then delete every row. --drop-fields allows that change.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local dropped_booleans = {}

local BOOLEAN_OR_NULL = { ["true"] = true, ["false"] = true, null = true }
local REFUSED = "the field '%s' is false in a stored row, and would become text or a number, which "
  .. "is true in Lua. Name it in --booleans, or pass --drop-fields to change its type"

--- Returns the name of a field that is false in the stored row, and no boolean in the new one.
---@param stored string
---@param value string
---@return string?
function dropped_booleans.find(stored, value)
  if not stored:find("false", 1, true) then return nil end
  local new_fields = core.json_object(value) or {}
  for name, json in pairs(core.json_object(stored) or {}) do
    local has_other_type = new_fields[name] and not BOOLEAN_OR_NULL[new_fields[name]]
    if json == "false" and has_other_type then return name end
  end
  return nil
end

--- Fails if the load has such a field. JSON states its own types, also within a column.
---@param rows sediment.load.rows
---@param changes sediment.load.changes
function dropped_booleans.check(rows, changes)
  local given = rows.given
  local has_own_types = given.format == "json" or given.value
  if given.drop_fields or has_own_types or not changes.dropped_boolean then return end
  errors.fail("policy", REFUSED, changes.dropped_boolean)
end

return dropped_booleans
