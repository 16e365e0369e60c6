-- The process that runs the model test's job.
--     lua child.lua STORE NOW GROUP CHOICE MODE FUSE COMMIT_BYTES
-- Unless FUSE is 0, the process kills itself at that start or end of a transaction. MODE is once,
-- earliest, follow, which ends once the file STORE.stop exists, or scan, in which FUSE counts only
-- while the scan of the readers of the customer "popular" is halfway. It describes each commit in a
-- line of STORE.commits.
local Output = require "sediment.job.output"
local cjson = require "cjson"
local commits = require "view.model.commits"
local scripts = require "view.model.scripts"

local path, now, group, choice, mode = arg[1], tonumber(arg[2]), arg[3], arg[4], arg[5]
local fuse = tonumber(arg[6])
local pid = assert(io.open "/proc/self/stat"):read "*n"
local options = { background = false, clock = function() return now end }
local store = assert(require("sediment").open(path, options))

local memos = {}
for i, name in ipairs(mode == "scan" and scripts.CHOSEN or {}) do
  memos[i] = assert(store:kv(name .. ".memo"))
end

local function is_scanning()
  for _, memo in ipairs(memos) do
    if (memo:get "wdcustomers\0popular\0" or ""):find "%+" then return true end
  end
end

local function burn()
  if mode == "scan" and not is_scanning() then return end
  fuse = fuse - 1
  if fuse == 0 then os.execute("kill -9 " .. pid) end
end

local described = assert(io.open(path .. ".commits", "w"))
commits.watch(function()
  assert(described:write(cjson.encode(commits.describe(store, group)), "\n"))
  assert(described:flush())
end)

local transact = Output.transact
function Output.transact(...)
  burn()
  transact(...)
  burn()
end

require("sediment.job.output.size_limits").TABLE_JOB = tonumber(arg[7])
io.stdout:setvbuf "no"

local from = mode == "earliest" and mode or nil
local job = assert(store:job(scripts.new(group, choice), { from = from }))
if mode == "follow" then job:run(0) end -- It now has the lock.
print(pid)
while mode == "follow" and not os.remove(path .. ".stop") do assert(job:run(5)) end
local ok, message, code = job:wait()
assert(ok or code == "script", message)
assert(not ok or job:stats().complete)
local failing = job:stats().failing_rows
assert(job:close())
assert(store:close())
print(("done, failing %d%s"):format(failing, ok and "" or ", reads raise"))
