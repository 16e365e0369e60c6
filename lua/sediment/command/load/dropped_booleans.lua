-- A load that lacks --booleans would replace false with the text "false", which is true in Lua. The
-- table's policy script could then delete every row. --drop-fields allows that change.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local dropped_booleans = {}

local REFUSED = "the field '%s' is false in a stored row, and would become text, which is true in "
  .. "Lua. Name it in --booleans, or pass --drop-fields to store the text"

--- Returns the name of a field that is false in the stored row, and text in the new one.
---@param stored string
---@param value string
---@return string?
function dropped_booleans.find(stored, value)
  if not stored:find("false", 1, true) then return nil end
  local new_fields = core.json_object(value) or {}
  for name, json in pairs(core.json_object(stored) or {}) do
    local is_text = new_fields[name] and new_fields[name]:sub(1, 1) == '"'
    if json == "false" and is_text then return name end
  end
  return nil
end

--- Fails if the load has such a field. A JSON file states its own types, so it passes.
---@param rows sediment.load.rows
---@param changes sediment.load.changes
function dropped_booleans.check(rows, changes)
  local is_allowed = rows.given.drop_fields or rows.given.format == "json"
  if is_allowed or not changes.dropped_boolean then return end
  errors.fail("policy", REFUSED, changes.dropped_boolean)
end

return dropped_booleans
