-- Writes the open windows of a job with its state in tables, and its records in __sediment_jobs.
--     lua write_windows.lua DIRECTORY closed
local sediment = require "sediment"

local JOB = [[
local window
return {
  group = "totals", topics = { "sales" }, exactly_once = true, checkpoint = false,
  init = function(_, store)
    local totals = assert(store:topic("totals", {}))
    window = assert(store:window("open", {
      size_ms = 100, grace_ms = 0, step_ms = 50,
      on_close = function(key, t, start) assert(totals:append(key .. start, t.sum)) end,
    }))
  end,
  on_record = function(record)
    window:add(record.key, record, function(t, r) return { sum = (t and t.sum or 0) + r.value } end)
  end,
}
]]

local file = assert(io.open("totals.lua", "w"))
assert(file:write(JOB) and file:close())
local store = assert(sediment.open("store", { background = false }))
local sales = assert(store:topic("sales", { retention_ms = -1 }))
assert(store:topic("totals", { retention_ms = -1 }))
assert(sales:append("a", "1", { timestamp = 110 }))
assert(sales:append("a", "2.0", { timestamp = 160 }))
local job = assert(store:job(dofile "totals.lua"))
assert(job:wait() and job:close() and store:close())
