-- Carries serde/json/marks.lua through a checkpoint, whose tables are numbered.
local long_decimals = require "sediment.serde.json.long_decimals"
local marks = require "sediment.serde.json.marks"

local saved_marks = {}

-- A short spelling, such as 1.50, has the same value without its note, so it is not worth a second
-- pass over the state.
local function has_long(spelled)
  for _, spelling in pairs(spelled) do
    if #spelling.text > 15 or spelling.text:find "[eE]" then return true end
  end
  return false
end

local function has_marks()
  if marks.uses_array_meta or next(marks.arrays) then return true end
  for _, spelled in pairs(marks.spellings) do
    if has_long(spelled) then return true end
  end
  return next(marks.digits) ~= nil
end

--- Returns the large integers and the long spellings by table and key, and the numbers of the
--- tables that are arrays, or nil if there are none.
---@param list_tables fun(): table[] it encodes the state, so it is called only if necessary
---@return table?
function saved_marks.collect(list_tables)
  if not has_marks() then return nil end
  local saved, arrays = {}, {}
  for id, t in ipairs(list_tables()) do
    saved[id] = marks.digits[t] and { marks.digits[t], marks.quoted[t] }
    if marks.spellings[t] and has_long(marks.spellings[t]) then
      saved[id] = saved[id] or {}
      saved[id].spellings = marks.spellings[t]
    end
    -- An array with items counts too, since the script may empty it after a restart.
    if marks.arrays[t] or getmetatable(t) == marks.array_meta then arrays[#arrays + 1] = id end
  end
  saved.arrays = arrays[1] and arrays
  return next(saved) and saved
end

---@param saved? table from `collect`
---@param tables table[]
function saved_marks.restore(saved, tables)
  for _, t in ipairs(tables) do -- One that was saved with a mark of lua-cjson may now have ours.
    if getmetatable(t) == marks.array_meta then marks.uses_array_meta = true end
  end
  if not saved then return end
  for id, pair in pairs(saved) do
    if type(id) == "number" then
      marks.digits[tables[id]], marks.quoted[tables[id]] = pair[1], pair[2]
      marks.spellings[tables[id]] = pair.spellings
      long_decimals.note(tables[id])
    end
  end
  for _, id in ipairs(saved.arrays or {}) do marks.arrays[tables[id]] = true end
end

return saved_marks
