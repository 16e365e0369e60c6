-- What a row mirror has learned about its table. It is saved as the progress's field `table`.
local table_info = { SEVERAL = "*" }

---@class sediment.mirror.table_info
---@field name? string a digest of the table's name, or SEVERAL
---@field first? string the layout of the first row (changelog/columns.lua)
---@field layout? string that of the last row
---@field altered? string set while rows may have different layouts
---@field snapshot? string the position of the newest snapshot's end
---@field oldest? string that of the oldest row that was mirrored
---@field unlisted? string set while rows may predate the snapshot
---@field reread_ms? string when a snapshot without an end last sent a row that the target had
---@field collided_ms? string when a row last moved to a key that was in use
---@field defaults? string "kept" if NULLs are, or else the layout that was warned about
---@field shape? string of the last key; this and the rest are for restored_rows.lua
---@field reshaped? string set if that has changed since the last snapshot
---@field restored? string set if a deleted row may have returned since then
---@field deleted_ms? string the time in the database of the newest deletion
---@field written_ms? string when the first deletion after `purged_ms` was mirrored
---@field purged_ms? string up to this time in the database, the target may lack tombstones

local NAMES = {
  "name", "first", "layout", "altered", "snapshot", "defaults", "shape", "reshaped", "restored",
  "deleted_ms", "written_ms", "purged_ms", "oldest", "unlisted", "reread_ms", "collided_ms",
}

local parsed = setmetatable({}, { __mode = "k" })

---@param progress sediment.mirror.progress
---@return sediment.mirror.table_info
function table_info.of(progress)
  if parsed[progress] then return parsed[progress] end
  local info, next_word = {}, ((progress.table or "") .. ";"):gmatch "([^;]*);"
  for _, name in ipairs(NAMES) do
    local word = next_word()
    info[name] = word ~= "" and word or nil
  end
  parsed[progress] = info
  return info
end

---@param progress sediment.mirror.progress
---@param name string
---@param value? string without spaces or semicolons
function table_info.set(progress, name, value)
  local info, words = table_info.of(progress), {}
  if info[name] == value then return end
  info[name] = value
  for i, its_name in ipairs(NAMES) do words[i] = info[its_name] or "" end
  progress.table = table.concat(words, ";")
end

--- Sets a time, unless it is later already.
---@param progress sediment.mirror.progress
---@param name string
---@param ms number
function table_info.raise_time(progress, name, ms)
  local saved_ms = tonumber(table_info.of(progress)[name] or 0) or 0
  table_info.set(progress, name, ("%.0f"):format(math.max(ms, saved_ms)))
end

return table_info
