-- The option `fields` of a view: its function gets only those members of each row of `from`.
--
-- csrc/lua/view/fields.c shortens a JSON object before it is decoded. Any other row is decoded
-- whole, and then loses its other members.
local check = require "sediment.base.check"
local marks = require "sediment.serde.json.marks"

local fields = {}

local UNDECLARED = "the function reads the member %s, which is not in the view's `fields`"
local NO_OBJECT = "`fields` needs rows that are objects, but this one is %s"
local NO_FORMAT = "`fields` needs rows that are objects, but the input has no format"

local function set_of(names)
  local set = {}
  for _, name in ipairs(names) do set[name] = true end
  return set
end

-- Decoders give a metatable only to an array.
local function check_object(row, input)
  if not input.has_format then error(NO_FORMAT, 0) end
  if type(row) ~= "table" then error(NO_OBJECT:format("a " .. type(row)), 0) end
  if marks.arrays[row] or getmetatable(row) then error(NO_OBJECT:format "an array", 0) end
end

--- Returns the function that decodes the view's rows, and the metatable that it gives them.
---@param view sediment.view with its ledger
---@param names string[]
---@return fun(text: string): table? decode
---@return table
function fields.new_decoder(view, names)
  local ledger, input, is_declared = view.ledger, view.from, set_of(names)
  for name in pairs(is_declared) do ledger:declare_field(name) end

  local Row = {}
  function Row.__index(_, name)
    if not is_declared[name] then error(UNDECLARED:format(check.shown(name)), 2) end
  end

  local function decode(text)
    local selected = input.is_json and ledger:select_fields(text)
    if selected then return setmetatable(input.decode(selected), Row) end
    local row = input.decode(text)
    if row == nil then return nil end
    check_object(row, input)
    for name in pairs(row) do
      if not is_declared[name] then row[name] = nil end
    end
    return setmetatable(row, Row)
  end
  return decode, Row
end

--- Returns a text that is the same for all lists of the same names.
---@param names string[]
---@return string
function fields.describe(names)
  local words = {}
  for _, name in ipairs(check.sorted_keys(set_of(names))) do
    table.insert(words, #name .. ":" .. name)
  end
  return " {" .. table.concat(words) .. "}"
end

return fields
