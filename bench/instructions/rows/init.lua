-- Lists the rows of the benchmark, in the order in which they are printed.

---@class bench.Row
---@field name string
---@field per string the unit of the count
---@field prepare fun(): fun(): integer returns the work to count, which returns its number of units
---@field beside? string the name of the row's floor, or of its plain call
---@field is_floor? boolean the work does not use Sediment
---@field is_cold? boolean the work is counted without a warm-up
---@field since? string the first version that has the call, if the last release lacks it

---@type bench.Row[]
local rows = {}
for _, subject in ipairs { "appends", "reads", "tables", "views", "commands" } do
  for _, row in ipairs(require("instructions.rows." .. subject)) do rows[#rows + 1] = row end
end
return rows
