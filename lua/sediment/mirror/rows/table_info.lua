-- What a row mirror has learned about its table. It is saved as the progress's field `table`.
local facts = {}

---@class sediment.mirror.facts
---@field name? string a digest of the table's name, or * for several
---@field first? string the layout of the first row (changelog/columns.lua)
---@field layout? string that of the last row
---@field altered? string set while rows may have different layouts
---@field snapshot? string the position of the newest snapshot's end
---@field oldest? string that of the oldest row that was mirrored
---@field unlisted? string set while rows may predate the snapshot
---@field reread_ms? string when a snapshot without an end last sent a row that the target had
---@field collided_ms? string when a row last moved to a key that was in use
---@field defaults? string "kept" if NULLs are, or else the layout that was warned about
---@field shape? string of the last key; this and the rest are for revivals.lua
---@field respelled? string set if that has changed since the last snapshot
---@field revived? string set if a deleted row may have returned since then
---@field deleted_ms? string the time in the database of the newest deletion
---@field written_ms? string when the first deletion after `purged_ms` was mirrored
---@field purged_ms? string up to this time in the database, the target may lack tombstones

local NAMES = {
  "name", "first", "layout", "altered", "snapshot", "defaults", "shape", "respelled", "revived",
  "deleted_ms", "written_ms", "purged_ms", "oldest", "unlisted", "reread_ms", "collided_ms",
}

local parsed = setmetatable({}, { __mode = "k" })

---@param state sediment.mirror.progress
---@return sediment.mirror.facts
function facts.of(state)
  if parsed[state] then return parsed[state] end
  local known, next_word = {}, ((state.table or "") .. ";"):gmatch "([^;]*);"
  for _, name in ipairs(NAMES) do
    local word = next_word()
    known[name] = word ~= "" and word or nil
  end
  parsed[state] = known
  return known
end

---@param state sediment.mirror.progress
---@param name string
---@param value? string without spaces or semicolons
function facts.set(state, name, value)
  local known, words = facts.of(state), {}
  if known[name] == value then return end
  known[name] = value
  for i, its_name in ipairs(NAMES) do words[i] = known[its_name] or "" end
  state.table = table.concat(words, ";")
end

return facts
