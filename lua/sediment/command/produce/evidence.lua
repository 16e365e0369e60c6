-- Which type the looks of a column's fields suggest; see csrc/lua/rows/spelling.h.
--
-- Some columns suggest none yet, such as a flag that is `f` in every row. They are stored as text,
-- but saved as undecided, so that later numbers or booleans do not become text unnoticed.
local evidence = {}

local UNDECIDED = {
  empty = "no value",
  only_t = "only t",
  only_f = "only f",
  only_markers = "only markers of a missing value",
  marked_numbers = "numbers and markers of a missing value",
}
local OPPOSITE = { only_t = "only_f", only_f = "only_t" }

--- Says what an undecided column has had, and returns nil for any other.
---@param kind? sediment.column_type
---@return string?
function evidence.undecided(kind) return UNDECIDED[kind] end

---@param looks table<string, true>
---@return boolean?
function evidence.has_numbers(looks) return looks.integer or looks.fraction or looks.thousands end

---@param looks table<string, true>
---@return boolean?
local function has_flags(looks) return looks.true_or_false or looks.t or looks.f end

--- Whether a field is neither empty nor a number, with either decimal mark.
---@param looks table<string, true>
---@return boolean?
function evidence.has_words(looks) return looks.text or looks.marker or has_flags(looks) end

--- The type of the fields other than markers such as NA.
---@param looks table<string, true>
---@return sediment.column_type
function evidence.of_values(looks)
  if looks.text or looks.decimal_comma then return "text" end
  if evidence.has_numbers(looks) then return has_flags(looks) and "text" or "numbers" end
  if looks.true_or_false then return (looks.t or looks.f) and "text" or "booleans" end
  if looks.t and looks.f then return "booleans" end
  -- One letter alone may be a code, such as f for female.
  if looks.t then return "only_t" end
  if looks.f then return "only_f" end
  return looks.marker and "only_markers" or "empty"
end

--- In a key, 1.1 and 1.10 differ, and a tuple cannot hold a boolean.
---@param looks table<string, true>
---@return sediment.column_type
function evidence.of_key(looks)
  if not next(looks) then return "empty" end
  local has_others = looks.fraction or looks.thousands or looks.decimal_comma
  return (has_others or evidence.has_words(looks)) and "text" or "numbers"
end

--- The type of all fields. A column of booleans can have markers too, which the caller rejects.
---@param looks table<string, true>
---@param earlier? sediment.column_type an undecided one
---@return sediment.column_type
function evidence.of_column(looks, earlier)
  local kind = evidence.of_values(looks)
  if kind == "numbers" and looks.marker then return "marked_numbers" end
  if not earlier or earlier == "empty" then return kind end
  if kind == "empty" or kind == "only_markers" then return earlier end
  return OPPOSITE[kind] == earlier and "booleans" or kind
end

return evidence
