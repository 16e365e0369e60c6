-- Reads a shared table as of one instant, whatever is published later. Each entry links to the one
-- that it replaces, and the pin keeps their file mapped (csrc/lua/table/pin.c).
local Snapshot = {}
Snapshot.__index = Snapshot

--- Returns nil if the table is not in a shared file, or if the topic may never have had that state.
---@param state table
---@return table?
function Snapshot.of(state)
  if not state.map or state.source ~= state.map then return nil end
  local pin, _, _, _, _, _, _, is_blurred = state.map:pin()
  if pin and not is_blurred then return setmetatable({ state = state, pin = pin }, Snapshot) end
  if pin then pin:close() end
  return nil
end

--- Returns true and a value that nobody else has, or false if the file is corrupt.
---@param key string
---@return boolean, any
function Snapshot:get(key)
  local state = self.state
  local text, offset, _, p, deadline = self.pin:entry(key)
  if not text or deadline and deadline <= state.log.now(state.store) then return text ~= false end
  if not state.decode then return true, text end
  return true, (state.decode(text, key, p, offset))
end

function Snapshot:close() self.pin:close() end

return Snapshot
