-- How each store without a handle was opened, so that a mirror can open a connection of its own.
local opened = {}

local known = setmetatable({}, { __mode = "k" })

--- Returns the options that can be passed to another thread.
---@param options? table
---@return table
function opened.portable(options)
  local copy = {}
  for name, value in pairs(options or {}) do copy[name] = value end
  copy.clock, copy.scheduler = nil, nil
  return copy
end

--- Takes and returns the results of an open.
---@param path string
---@param options? table
---@return ...
function opened.note(path, options, ...)
  if ... then known[...] = { path = path, options = opened.portable(options) } end
  return ...
end

---@param store any
---@return { path: string, options: table }?
function opened.find(store) return known[store] end

return opened
