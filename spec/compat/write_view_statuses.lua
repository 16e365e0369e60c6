-- Writes a view with each status and each kind of failure, and their scripts, for
-- view_statuses_spec.lua. Each view has a job of its name.
--     lua write_view_statuses.lua DIRECTORY
local Output = require "sediment.job.output"
local core = require "sediment.core"

local SCRIPT = 'return { group = "%s", format = "json", views = { %s = { from = "%s", %s } } }'
local MAP = "map = function(sale) return sale.%s + 0 end"
local SUM = "sum = function(sale, view) view:emit(sale.%s, %s) end"
local TOTAL = SUM:format("shop", "sale.price + 0")

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local transact = Output.transact

local function write(name, from, fields, view)
  local path = ("%s/%s.lua"):format(arg[1], name)
  local file = assert(io.open(path, "w"))
  assert(file:write(SCRIPT:format(name, view or name, from, fields)) and file:close())
  return path
end

local function run(...)
  local job = store:job(write(...))
  if not job then return end
  job:wait(1000)
  job:close()
end

-- The job fails after the first commit that leaves a key with that prefix in the memo.
local function run_until(prefix, name, ...)
  function Output.transact(...)
    transact(...)
    if store:kv(name .. ".memo"):range { prefix = prefix }() then error("interrupted", 0) end
  end
  run(name, ...)
  Output.transact = transact
end

for _, name in ipairs { "sales", "mixed", "late" } do
  local sales = assert(store:kv(name, { format = "json" }))
  assert(sales:put("a", { shop = "x", price = 5 }) and sales:put("b", { shop = "x", price = 12.5 }))
  if name == "mixed" then assert(sales:put("bad", { shop = "x" })) end
end

run("plain", "sales", TOTAL)
run("named", "sales", SUM:format("shop", "{ net = -sale.price, tiny = 1e-12 }"))
run("rows", "mixed", MAP:format "price")
run("all", "mixed", TOTAL)
run("skips", "mixed", 'on_error = "skip", ' .. TOTAL)
run_until("p", "new", "sales", TOTAL)

for _, name in ipairs { "barren", "suspect", "stopped", "removed" } do run(name, "sales", TOTAL) end
run("barren", "sales", SUM:format("shpo", "sale.price"))
run("stopped", "slaes", TOTAL)
run("removed", "sales", TOTAL, "renamed")
run_until("S", "suspect", "sales", SUM:format("shop", "sale.pirce + 0"))

run("unsaved", "late", TOTAL)
assert(store:kv "late":put("bad", '{"shop":"x"}'))
function Output.transact(...)
  local is_about_to_save_error = core.view_status(store:topic "unsaved") == "failing"
  if is_about_to_save_error then error("interrupted", 0) end
  transact(...)
end
run("unsaved", "late", TOTAL)
assert(store:close())
