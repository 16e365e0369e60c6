-- Fills the file system at DIRECTORY with a job's export, moves that or its directory away, and
-- checks both parts.
--     export.lua MODE file|directory DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local mode, moved, root = arg[1], arg[2], arg[3]
local COUNT, FREE_KB = 4000, 200
local directory, beside = root .. "/exports", root .. ".beside"
local path = directory .. "/export"
require("sediment.scheduler").blocking.host.log = function() end

assert(disk.run(("mkdir '%s'"):format(beside)) == 0)
local store = assert(sediment.open(beside .. "/s", { background = false }))
local input = assert(store:topic("in", {}))
for i = 1, COUNT do assert(input:append(nil, ("%079d"):format(i))) end
local fill = "cd '%s'; dd if=/dev/zero of=filler bs=4k 2> /dev/null; truncate -s -%dK filler"
assert(disk.run(fill:format(root, FREE_KB)) == 0)

-- The global keeps each run's file from the collector, as compiled code can.
disk.write(beside .. "/job.lua", ([[os.execute "mkdir -p %s"
  local out = assert(io.open(%q, %q))
  FILES = FILES or {}
  table.insert(FILES, out)
  return { group = "g", topics = { "in" },
    on_record = function(record) assert(out:write(record.value, "\n")) end }]])
  :format(directory, path, mode))
local job = assert(store:job(beside .. "/job.lua"))
repeat assert(job:run(1)) until job:stats().state == "retrying"
assert(disk.run(("mv '%s' '%s/moved'"):format(path, beside)) == 0)
if moved == "directory" then assert(os.remove(directory)) end
assert(job:wait(60000))

local lines = {}
for line in (disk.read(beside .. "/moved") .. disk.read(path)):gmatch "(.-)\n" do
  lines[assert(#line == 79 and tonumber(line), "a line is cut")] = true
end
for i = 1, COUNT do assert(lines[i], "a record is missing") end
print "nothing is lost"
