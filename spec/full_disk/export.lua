-- Fills the file system at DIRECTORY with a job's export, makes space, and checks the export.
--     export.lua SCRIPT MODE REMEDY DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local kind, mode, remedy, root = arg[1], arg[2], arg[3], arg[4]
local COUNT, FREE_KB = 4000, 200
local directory, beside = root .. "/exports", root .. ".beside"
local path = directory .. "/export"
require("sediment.scheduler").blocking.host.log = function() end

local WRITE = [[on_record = function(record) assert(out:write(record.value, "\n")) end]]
local SCRIPTS = {
  records = { fields = WRITE },
  batches = { fields = [[on_batch = function(records)
    for _, record in ipairs(records) do out:write(record.value, "\n") end
  end]] },
  -- The flush in io.popen writes the part of the waiting buffer that fits.
  commands = { fields = WRITE .. ", on_commit = function() io.popen 'true':close() end" },
  -- The padding leaves an odd number of blocks, so both files need the last one in the same commit.
  twins = { fields = [[commit_every = 10, on_record = function(record)
      assert(out:write(record.value, "\n") and twin:write(record.value, "\n"))
    end]],
    top_level = [[local twin = io.open(PATH .. ".twin", MODE)
      os.execute("echo > " .. PATH .. ".padding")]] },
  -- The scratch file must keep its contents.
  scratch = { fields = WRITE .. [[, on_done = function()
      assert(scratch:seek "set" and scratch:read "*a" == "kept", "the scratch file is empty")
    end]],
    top_level = [[local scratch = io.open(PATH .. "~", "a+")
      assert(scratch:write "kept" and scratch:flush())
      os.remove(PATH .. "~")]] },
}

local function move_export()
  assert(disk.run(("mv '%s' '%s/moved'"):format(path, beside)) == 0)
end

local function remove_filler() assert(os.remove(root .. "/filler")) end

local REMEDIES = {
  file = move_export,
  space = remove_filler,
  directory = function(job)
    move_export()
    assert(os.remove(directory))
    repeat assert(job:run(5)) until job:stats().error:find "No such file"
    assert(disk.run(("mkdir '%s'"):format(directory)) == 0)
  end,
  back = function()
    move_export()
    remove_filler()
    assert(disk.run(("cp '%s/moved' '%s' && : > '%s/moved'"):format(beside, path, beside)) == 0)
  end,
  all = function()
    move_export()
    remove_filler()
  end,
}

assert(disk.run(("mkdir '%s' && : > '%s/moved'"):format(beside, beside)) == 0)
local store = assert(sediment.open(beside .. "/s", { background = false }))
local input = assert(store:topic("in", {}))
for i = 1, COUNT do assert(input:append(nil, ("%079d"):format(i))) end
local fill = "cd '%s'; dd if=/dev/zero of=filler bs=4k 2> /dev/null; truncate -s -%dK filler"
assert(disk.run(fill:format(root, FREE_KB)) == 0)

-- The global keeps each run's file from the collector, as compiled code can.
local script = SCRIPTS[kind]
disk.write(beside .. "/job.lua", ([[local DIRECTORY, PATH, MODE = %q, %q, %q
  os.execute("mkdir -p " .. DIRECTORY)
  local out = assert(io.open(PATH, MODE))
  FILES = FILES or {}
  table.insert(FILES, out)
  %s
  return { group = "g", topics = { "in" }, %s }]])
  :format(directory, path, mode, script.top_level or "", script.fields))
local job = assert(store:job(beside .. "/job.lua"))
repeat assert(job:run(1)) until job:stats().state == "retrying"
assert(job:run(300))
REMEDIES[remedy](job)
assert(job:wait(60000))
assert(job:close())

local lines = {}
for _, part in ipairs { disk.read(beside .. "/moved"), disk.read(path) } do
  for line in part:gmatch "(.-)\n" do
    lines[assert(#line == 79 and tonumber(line), "a line is cut")] = true
  end
end
for i = 1, COUNT do assert(lines[i], "a record is missing") end
print "nothing is lost"
