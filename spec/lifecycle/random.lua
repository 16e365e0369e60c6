-- A seeded generator that returns the same numbers on both Luas (Park and Miller's).
local Random = {}
Random.__index = Random

function Random.new(seed)
  local self = setmetatable({ state = seed % 2147483646 + 1, subsets = {} }, Random)
  -- A linear generator alone would give neighboring seeds related sequences.
  for _ = 1, 4 do
    local salt = self:int(1, 1000003)
    self.state = (self.state + salt * salt) % 2147483646 + 1
  end
  return self
end

function Random:int(low, high)
  self.state = self.state * 48271 % 2147483647
  return low + math.floor(self.state / 2147483647 * (high - low + 1))
end

function Random:chance(p) return self:int(1, 1000) <= p * 1000 end

function Random:pick(list) return list[self:int(1, #list)] end

--- Picks from a subset of `list` that is fixed for the whole history (swarm testing). Histories
--- that omit features reach states that a mix of everything rarely does.
function Random:among(name, list)
  local subset = self.subsets[name]
  if not subset then
    subset = {}
    for i = 1, self:pick { 1, 2, 3, 2 * #list } do subset[i] = self:pick(list) end
    self.subsets[name] = subset
  end
  return self:pick(subset)
end

--- In half of the histories, returns `value` with probability p. Otherwise returns nil.
function Random:sometimes(name, p, value)
  if self.subsets[name] == nil then self.subsets[name] = self:chance(0.5) end
  return self.subsets[name] and self:chance(p) and (value or true) or nil
end

--- A number from 1 to 2^bits, where smaller numbers are more likely.
function Random:magnitude(bits) return self:int(1, math.floor(2 ^ self:int(bits - 4, bits))) end

return Random
