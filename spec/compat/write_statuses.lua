-- Writes a view with each status, and their scripts, for view_statuses_spec.lua. Each view has a job
-- of its own name. Their memos have every kind of failure, and totals with fractions.
--     lua write_statuses.lua DIRECTORY
local Output = require "sediment.job.output"

local SCRIPT = 'return { group = "%s", format = "json", views = { %s = { from = "%s", %s } } }'
local SUM = "sum = function(row, view) view:emit(row.team, row.n) end"
local NAMED = "sum = function(row, view) view:emit(row.team, { n = row.n }) end"
local TYPO = "sum = function(row, view) view:emit(row.tema, row.n) end"
local MAP = "map = function(row) return row.n * 2 end"

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local transact = Output.transact

local function input(name) return assert(store:kv(name .. "_rows", { format = "json" })) end

local function run(name, definition, view_name)
  local path = ("%s/%s.lua"):format(arg[1], name)
  local file = assert(io.open(path, "w"))
  assert(file:write(SCRIPT:format(name, view_name or name, name .. "_rows", definition)))
  assert(file:close())
  local job = assert(store:job(path))
  job:wait(200)
  job:close()
  Output.transact = transact
end

local function fill(name)
  assert(input(name):put("a", { team = "red", n = 0.1 }))
  assert(input(name):put("b", { team = "red", n = -12.000000000025 }))
end

local function build(name, definition)
  fill(name)
  run(name, definition)
end

local function spoil(name) assert(input(name):put("b", { team = "red", n = {} })) end

-- Makes the next job fail after the first commit that leaves a key with that prefix in the memo.
local function interrupt_at(name, prefix)
  function Output.transact(...)
    transact(...)
    if store:kv(name .. ".memo"):range { prefix = prefix }() then error("interrupted", 0) end
  end
end

build("plain", SUM)
build("named", NAMED)

fill "new"
interrupt_at("new", "v")
run("new", SUM)

for name, definition in pairs { map = MAP, sum = SUM, skipping = 'on_error = "skip", ' .. SUM } do
  build(name, definition)
  spoil(name)
  run(name, definition)
end

build("suspect", MAP)
spoil "suspect"
interrupt_at("suspect", "S")
run("suspect", MAP .. " --[[ an edit ]]")

build("barren", SUM)
run("barren", TYPO)

build("removed", SUM)
run("removed", SUM, "renamed")

build("stopped", SUM)
assert(store:delete_topic "stopped_rows")
run("stopped", SUM)

build("unsaved", SUM)
spoil "unsaved"
function Output.transact() error("interrupted", 0) end
run("unsaved", SUM)

assert(store:close())
