--- Returns the median of a list. Of an even count, that is the lower of the two middle figures.
---@param list any[]
---@param figure_of? fun(item: any, index: integer): number needed if the items are not numbers
---@return number
local function median(list, figure_of)
  local figures = {}
  for i, item in ipairs(list) do figures[i] = figure_of and figure_of(item, i) or item end
  table.sort(figures)
  return figures[math.ceil(#figures / 2)]
end

return median
