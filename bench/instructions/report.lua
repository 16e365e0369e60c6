-- Decides whether a count has grown too much, and formats the lines of the benchmark's table.
local report = {}

report.LIMIT_PERCENT = 5

---@class bench.Result
---@field row bench.Row
---@field count number
---@field old_count? number that of the earlier tree, if it has the call
---@field beside_count? number that of the row's floor or plain call
---@field is_limited boolean

local LINE = "%-30s %-7s %9s %9s %8s %7s  %s"

local function change_percent(result) return (result.count / result.old_count - 1) * 100 end

---@param result bench.Result
function report.has_grown(result)
  if not (result.is_limited and result.old_count) then return false end
  return change_percent(result) > report.LIMIT_PERCENT
end

function report.heading(lua, old_name)
  return LINE:format(lua .. ", instructions", "per", "now", old_name, "change", "times", "those of")
end

---@param result bench.Result
function report.line(result)
  local row = result.row
  local old_count, change, ratio, beside = "-", "-", "", ""
  if result.old_count then
    old_count = ("%.0f"):format(result.old_count)
    change = ("%+.1f%%"):format(change_percent(result))
  end
  if result.beside_count then
    ratio = ("%.1f"):format(result.count / result.beside_count)
    beside = ("%s (%.0f)"):format(row.beside, result.beside_count)
  end
  local count = ("%.0f"):format(result.count)
  local line = LINE:format(row.name, row.per, count, old_count, change, ratio, beside)
  if report.has_grown(result) then return line .. "  GROWN" end
  return (line:gsub(" +$", ""))
end

return report
