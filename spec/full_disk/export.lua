-- Fills the file system at DIRECTORY with a job's export, makes space, and checks the export.
--     export.lua SCRIPT REMEDY DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local kind, remedy, root = arg[1], arg[2], arg[3]
local COUNT, FREE_KB = 4000, 200
local path, beside = root .. "/export", root .. ".beside"
require("sediment.scheduler").blocking.host.log = function() end

local WRITE = [[init = function() out = assert(io.open(PATH, "a")) end,
  on_record = function(record) assert(out:write(record.value, "\n")) end]]
local FIELDS = {
  records = WRITE,
  batches = [[on_batch = function(records)
    local file = assert(io.open(PATH, "a"))
    for _, record in ipairs(records) do file:write(record.value, "\n") end
    file:close()
  end]],
  -- io.popen flushes all files, and ignores the result.
  commands = WRITE .. ", on_commit = function() io.popen 'true':close() end",
}

local REMEDIES = {
  file = function() assert(disk.run(("mv '%s' '%s/moved'"):format(path, beside)) == 0) end,
  space = function() assert(os.remove(root .. "/filler")) end,
}

assert(disk.run(("mkdir '%s' && : > '%s/moved'"):format(beside, beside)) == 0)
local store = assert(sediment.open(beside .. "/s", { background = false }))
local input = assert(store:topic("in", {}))
for i = 1, COUNT do assert(input:append(nil, ("%079d"):format(i))) end
local fill = "cd '%s'; dd if=/dev/zero of=filler bs=4k 2> /dev/null; truncate -s -%dK filler"
assert(disk.run(fill:format(root, FREE_KB)) == 0)

disk.write(beside .. "/job.lua", ([[local PATH, out = %q
  return { group = "g", topics = { "in" }, %s }]]):format(path, FIELDS[kind]))
local job = assert(store:job(beside .. "/job.lua"))
repeat assert(job:run(1)) until job:stats().state == "retrying"
assert(job:run(300))
REMEDIES[remedy]()
assert(job:wait(20000))
assert(job:close())

-- A failed write can leave part of a line, which the next record continues.
local lines = {}
for _, part in ipairs { disk.read(beside .. "/moved"), disk.read(path) } do
  for line in part:gmatch "(.-)\n" do lines[line:sub(-79)] = true end
end
for i = 1, COUNT do assert(lines[("%079d"):format(i)], "a record is missing") end
print "nothing is lost"
