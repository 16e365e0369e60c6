-- The rows that build and rebuild views. A count includes starting and closing the job.
local inputs = require "instructions.inputs"
local view_kinds = require "applications.view_kinds"

local ROWS, LARGE_ROWS = 10000, 5000

---@param case bench.view_case
local function builds(case)
  return function()
    require("sediment.scheduler").blocking.host.log = function() end
    local store, calls = inputs.open(), 0
    view_kinds.fill(store, case)
    return function()
      calls = calls + 1
      view_kinds.build(store, case, calls, case.is_edit and "v" or "v" .. calls)
      return case.rows
    end
  end
end

local rows = {}

local function add(name, beside, case, since)
  local prepare = builds(case)
  rows[#rows + 1] = { name = name, per = "row", beside = beside, prepare = prepare, since = since }
end

for _, kind in ipairs { "sum", "map", "index", "collect", "join" } do
  add("view, " .. kind, "JSON table", { kind = kind, rows = ROWS })
end
for _, kind in ipairs { "sum", "map", "index" } do
  local case = { kind = kind, rows = LARGE_ROWS, is_large = true }
  add(("view, %s, fields of 1 kB"):format(kind), "view, " .. kind, case, "1.0.0")
end
for _, kind in ipairs { "sum", "index" } do
  local case = { kind = kind, rows = ROWS, is_edit = true }
  add(("view, %s, edited"):format(kind), "view, " .. kind, case)
end

return rows
