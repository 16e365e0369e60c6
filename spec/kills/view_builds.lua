-- Kills a job at random moments of its first build, which writes the views' logs and sorts their
-- files last, and of the rebuild after an edit. A read during the first build must raise or find
-- the whole view, and a later job must complete each build.
--     lua spec/kills/view_builds.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

local ROWS, SHOPS, PATIENCE_MS = 12000, 50, 120000
local VIEWS = { "prices", "ranking", "totals" }

local SCRIPT = [[
local group, extra, fields = "g%d", %d, { "shop", "cents" }
return { group = group, format = "json", views = {
  prices = { from = "orders", map = function(o) return o.cents + extra end },
  ranking = { from = "orders", fields = fields, index = function(o, view)
    view:emit(o.shop, o.cents + extra, o.cents + extra)
  end },
  totals = { from = "orders", fields = fields, sum = function(o, view)
    view:emit(o.shop + extra, o.cents + extra)
  end },
} }]]

local RUNNER = [[
require("sediment.scheduler").blocking.host.log = function() end
local job = assert(assert(require("sediment").open(arg[1])):job(arg[2]))
print "started"
io.flush()
while true do assert(job:run(5)) end]]

local path = support.path()
local script = path .. "-views.lua"
local store = assert(sediment.open(path, { background = false }))
local kills, missing_files = 0, 0
require("sediment.scheduler").blocking.host.log = function() end

local function check(name, extra)
  local view, count, sum = assert(store:view(name)), 0, 0
  local ok, raised = pcall(function()
    for _, value in view:range() do
      count = count + (name == "totals" and value.count or 1)
      sum = sum + (name == "totals" and value.sum or value)
    end
  end)
  assert(view:close())
  if not ok then return nil, tostring(raised) end
  assert(count == ROWS and sum == ROWS * (ROWS + 1) / 2 + ROWS * extra, name .. " is wrong")
  return true
end

local function lacks_file(name)
  local topic = store:topic(name)
  if not topic or topic:latest() == 0 then return false end
  local map = assert(core.map_open(topic))
  local has_file = map:count()
  map:close()
  return not has_file
end

local function run_and_kill(most_ms)
  local pipe, pid = support.launch(path .. "-runner.lua", RUNNER, path, script)
  local line = pipe:read "*l"
  if line == "started" then core.sleep_ms(math.random(0, most_ms)) end
  os.execute(("kill -KILL %d"):format(pid))
  local output = pipe:read "*a"
  pipe:close()
  assert(line == "started" and output:find "status 137", tostring(line) .. output)
  kills = kills + 1
end

-- Returns how long that took, so that the kills spread over a whole build on any machine.
local function complete(extra)
  local began, job = core.monotonic_ms(), assert(store:job(script))
  assert(job:wait(PATIENCE_MS) and job:close())
  local duration_ms = math.ceil(core.monotonic_ms() - began)
  for _, name in ipairs(VIEWS) do assert(check(name, extra)) end
  return duration_ms
end

local function remove_views()
  for _, name in ipairs(VIEWS) do
    assert(store:delete_topic(name) and store:delete_topic(name .. ".memo"))
  end
end

-- A reader builds the view's file, so most rounds leave that to the next job.
local function interrupt_first_build(duration_ms)
  run_and_kill(duration_ms)
  for _, name in ipairs(VIEWS) do
    if lacks_file(name) then missing_files = missing_files + 1 end
    if math.random(3) == 1 then
      local is_whole, message = check(name, 0)
      assert(is_whole or message:find "has not been built", message)
    end
  end
end

local orders = assert(store:kv "orders")
for n = 1, ROWS do
  assert(orders:put("o" .. n, ('{"shop":%d,"note":"none","cents":%d}'):format(n % SHOPS, n)))
end
disk.write(script, SCRIPT:format(0, 0))
local duration_ms = complete(0)

while kills < wanted do
  remove_views()
  local group = kills + 1 -- Only a new group has a first build.
  disk.write(script, SCRIPT:format(group, 0))
  for _ = 1, math.random(3) do interrupt_first_build(duration_ms) end
  complete(0)
  if math.random(3) == 1 then
    disk.write(script, SCRIPT:format(group, 1))
    run_and_kill(2 * duration_ms)
    complete(1)
  end
end

assert(#store:verify().problems == 0 and store:close())
support.cleanup()
print(("%d kills left a view without its file"):format(missing_files))
print(("view_builds: %d passed, 0 failed"):format(kills))
