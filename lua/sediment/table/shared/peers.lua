-- Lets all handles of one kv use the same descriptors. A program may open a handle for each request
-- and drop it, and the garbage collector does not know that descriptors are scarce.
local peers = {}

local groups = setmetatable({}, { __mode = "v" })
local WEAK_KEYS = { __mode = "k" }

--- Makes a new map share the open files of the others. It must have been used for no update yet.
---@param map any
---@param is_offline any such a map may show a file that the others must not
---@return table group the map's owner keeps it alive
function peers.join(map, is_offline)
  local key = map:identity() .. (is_offline and " offline" or "")
  local group = groups[key] or setmetatable({}, WEAK_KEYS)
  for other in pairs(group) do
    if map:share(other) then break end
    group[other] = nil
  end
  groups[key], group[map] = group, true
  return group
end

return peers
