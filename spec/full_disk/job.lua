-- Fills the empty file system at DIRECTORY while a job runs, frees it, and checks the job's output.
--     job.lua tables|checkpoint|plain RECORD DIRECTORY
-- The disk fills when the job gets that record, or before the job starts if that is 0.
local disk = require "disk"
local sediment = require "sediment"

local kind, full_at, root = arg[1], tonumber(arg[2]), arg[3]
local COUNT, PADDING = 600, ("v"):rep(10000)

local log = ""
require("sediment.scheduler").blocking.host.log = function(line) log = log .. line end

local function fill()
  for _, size in ipairs { "256k", "4k" } do
    local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
    disk.run(dd:format(root, size, root))
  end
end

local store = assert(sediment.open(root .. "/s", { background = false }))
local input, output = assert(store:topic("in", {})), assert(store:topic("out", {}))
for i = 1, COUNT do assert(input:append("k", i)) end

-- The key of each output record is the job's count so far.
local function start()
  local out, counts
  return assert(store:job {
    group = "g", topics = { "in" }, commit_every = 50,
    exactly_once = kind ~= "plain", checkpoint = kind == "checkpoint",
    init = function(_, own)
      out = assert(own:topic "out")
      counts = kind == "tables" and assert(own:kv "counts")
    end,
    on_record = function(record, state)
      local n = tonumber(record.value)
      -- Btrfs finds more space after a while.
      if full_at and n >= full_at and n % 40 == 0 then fill() end
      if counts then n = assert(counts:incr("n", 1, { init = 0 })) end
      if kind == "checkpoint" then n = (state.n or 0) + 1 end
      if kind == "checkpoint" then state.n = n end
      assert(out:append(n, PADDING))
    end,
  })
end

if full_at == 0 then fill() end
require("sediment.scheduler.service").blocked_ms = 0
local job = start()
local done, message, code = job:wait()
local stats = job:stats()
assert(not done and stats.state == "retrying", "the job is " .. stats.state)
assert(code == "disk_full" or code == "script", code)
assert(message:lower():find "space", message)
assert(stats.error == message and log:find(message, 1, true), "the failure is not reported")

assert(os.remove(root .. "/filler"))
disk.run(("sync -f '%s'"):format(root))
full_at = nil
assert(job:wait(60000) and job:close())
local last = 0
for _, key in output:records() do
  local n = tonumber(key)
  assert(n == last + 1, key .. " follows " .. last)
  last = n
end
assert(last == COUNT, "the output ends at " .. last)
assert(store:close())
print "nothing is lost"
