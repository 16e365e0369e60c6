-- The keys that have one index key, as a job sees them. It takes them from the table's own lookup
-- only as iterations need them, and passes over each key that has left only once.

---@class sediment.job.index_lookup
---@field stored fun(): string? the table's lookup
---@field keys string[]
---@field is_listed table<string, boolean>
---@field is_new table<integer, boolean> the table does not have that key in this group
---@field skips table<integer, integer> from a key that has left to a later index
local IndexLookup = {}
IndexLookup.__index = IndexLookup

---@param stored fun(): string?
---@return sediment.job.index_lookup
function IndexLookup.new(stored)
  local self = { stored = stored, keys = {}, is_listed = {}, is_new = {}, skips = {} }
  return setmetatable(self, IndexLookup)
end

---@param key string
---@param is_new boolean
function IndexLookup:add(key, is_new)
  if self.is_listed[key] then return end
  local i = #self.keys + 1
  self.keys[i], self.is_new[i], self.is_listed[key] = key, is_new, true
end

local function next_index(self, from)
  local i = from
  while self.skips[i] do i = self.skips[i] end
  if i > from then self.skips[from] = i end
  while not self.keys[i] do
    local key = self.stored()
    if not key then return nil end
    self:add(key, false)
  end
  return i
end

--- A key that the loop itself adds is not visited, so that the loop ends.
---@param is_member fun(key: string): boolean
---@return fun(): string?
function IndexLookup:iterator(is_member)
  local at, count, is_visited = 0, #self.keys, {}
  return function()
    while true do
      local i = next_index(self, at + 1)
      if not i then return nil end
      local key = self.keys[i]
      at = i
      if not is_member(key) then
        self.skips[i], self.is_listed[key] = i + 1, false
      elseif not (is_visited[key] or i > count and self.is_new[i]) then
        is_visited[key] = true
        return key
      end
    end
  end
end

return IndexLookup
