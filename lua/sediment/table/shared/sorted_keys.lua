-- A set of strings in byte order: a list of sorted blocks, so that a change moves few of them.
local core = require "sediment.core"

local SortedKeys = {}
SortedKeys.__index = SortedKeys

local BLOCK_MAX = 256

--- Compares by bytes. Only LuaJIT's operator ignores the locale.
---@type fun(a: string, b: string): boolean
local less = rawget(_G, "jit") and function(a, b) return a < b end or core.key_less
SortedKeys.less = less

---@return table
function SortedKeys.new() return setmetatable({ blocks = {}, firsts = {} }, SortedKeys) end

-- The number of strings in the list that are below the key, or with `or_equal` up to it.
local function rank(list, key, or_equal)
  local low, high = 0, #list
  while low < high do
    local middle = math.ceil((low + high + 1) / 2)
    local other = list[middle]
    if less(other, key) or (or_equal and other == key) then low = middle else high = middle - 1 end
  end
  return low
end

---@param key string not in the set
function SortedKeys:add(key)
  local b = math.max(1, rank(self.firsts, key))
  local block = self.blocks[b] or {}
  table.insert(block, rank(block, key) + 1, key)
  self.blocks[b], self.firsts[b] = block, block[1]
  if #block < BLOCK_MAX then return end
  local upper = {}
  for i = 1, BLOCK_MAX / 2 do upper[i], block[BLOCK_MAX / 2 + i] = block[BLOCK_MAX / 2 + i], nil end
  table.insert(self.blocks, b + 1, upper)
  table.insert(self.firsts, b + 1, upper[1])
end

---@param key string in the set
function SortedKeys:remove(key)
  local b = rank(self.firsts, key, true)
  local block = self.blocks[b]
  table.remove(block, rank(block, key, true))
  if block[1] then
    self.firsts[b] = block[1]
  else
    table.remove(self.blocks, b)
    table.remove(self.firsts, b)
  end
end

--- Returns the nearest key after `start`, or in reverse before it.
---@param start string|false false for the first key in that direction
---@param reverse boolean
---@param inclusive boolean
---@return string?
function SortedKeys:next(start, reverse, inclusive)
  local b = reverse and #self.firsts or 0
  if start then b = rank(self.firsts, start, inclusive == reverse) end
  local block = self.blocks[b]
  if not block then return not reverse and self.firsts[1] or nil end
  local at = start and rank(block, start, inclusive == reverse) or #block
  if reverse then return block[at] end
  return block[at + 1] or self.firsts[b + 1]
end

return SortedKeys
