-- Which windows have been emitted. A clock that was ahead leaves the watermark in the future, and
-- once it is corrected, the windows that the watermark has skipped are needed after all.
--
-- They are kept as ranges of window ends. A clock that steps over a gap between two ranges is past
-- that gap, even if it is corrected, once it has run on for as long. The ranges are then joined.

---@class sediment.window.emitted
---@field ranges integer[] the first and last end of each, ascending
---@field last integer the end of the last range, or 0
---@field known_from integer a range may include windows that end by then and were not emitted
local Emitted = {}
Emitted.__index = Emitted

--- Release 0.4.0 does not save this, so it may have emitted any window up to its watermark.
---@param text? string
---@param watermark number
---@return sediment.window.emitted
function Emitted.decode(text, watermark)
  local numbers = {}
  for word in (text or ""):gmatch "%-?%d+" do numbers[#numbers + 1] = tonumber(word) end
  if not numbers[1] and watermark > 0 then numbers = { watermark, 0, watermark } end
  local known_from = table.remove(numbers, 1) or 0
  local self = { ranges = numbers, known_from = known_from, last = numbers[#numbers] or 0 }
  return setmetatable(self, Emitted)
end

---@return string
function Emitted:encode()
  local words = { ("%.0f"):format(self.known_from) }
  for i, finish in ipairs(self.ranges) do words[i + 1] = ("%.0f"):format(finish) end
  return table.concat(words, " ")
end

---@param finish integer
---@return boolean
function Emitted:has(finish)
  if finish > self.last then return false end
  for i = 1, #self.ranges, 2 do
    if finish <= self.ranges[i + 1] then return finish >= self.ranges[i] end
  end
  return false
end

--- The last end by that time of a window that was emitted, or 0.
---@param time number
---@return number
function Emitted:last_by(time)
  for i = #self.ranges - 1, 1, -2 do
    if self.ranges[i] <= time then return math.min(self.ranges[i + 1], time) end
  end
  return 0
end

local function join(self, finish, step)
  local ranges = self.ranges
  for i = #ranges - 2, 2, -2 do
    local from, to = ranges[i], ranges[i + 1]
    local is_gap = to - from > step
    if not is_gap or finish - to > to - from then
      if is_gap then self.known_from = math.max(self.known_from, to - step) end
      table.remove(ranges, i)
      table.remove(ranges, i)
    end
  end
end

--- Returns false if it has that window already.
---@param finish integer
---@param step integer
---@return boolean
function Emitted:add(finish, step)
  if self:has(finish) then return false end
  local ranges, at = self.ranges, 1
  while ranges[at] and ranges[at] < finish do at = at + 2 end
  table.insert(ranges, at, finish)
  table.insert(ranges, at, finish)
  join(self, finish, step)
  self.last = ranges[#ranges]
  return true
end

return Emitted
