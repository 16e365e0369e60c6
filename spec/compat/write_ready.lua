-- Writes two views whose memos do not show whether they are ready, for ready_spec.lua. `total` was
-- built, and two failed edits have left it empty. `copy` has failed on every row, and a restart has
-- retried only some of them.
--     lua write_ready.lua DIRECTORY closed|killed
local Output = require "sediment.job.output"

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local scores, names = assert(store:kv "scores"), assert(store:kv "names")

local function typo() error("a typo", 0) end

local function run(group, schema, views)
  local job = assert(store:job { group = group, schema = schema, views = views })
  job:wait()
  job:close()
end

local function total(f) return { total = { from = "scores", sum = f } } end

assert(scores:put("ana", "1"))
run("totals", 1, total(function(n, view) view:emit("all", n) end))
assert(scores:put("ana", "2"))
run("totals", 2, total(typo))
run("totals", 3, total(typo))

for i = 1, 300 do assert(names:put(i, "")) end
run("copies", 1, { copy = { from = "names", map = typo } })
local copy, transact = assert(store:kv "copy"), Output.transact
function Output.transact(...)
  transact(...)
  if copy:count() > 0 then error("interrupted", 0) end
end
run("copies", 1, { copy = { from = "names", map = tostring } })
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
