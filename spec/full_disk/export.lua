-- Fills the file system at DIRECTORY with a job's export, moves that away, and checks both parts.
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
  buffered = { fields = WRITE },
  unbuffered = { top_level = "out:setvbuf 'no'", fields = WRITE, has_header = true },
  global = { top_level = "out:setvbuf 'no'", fields = WRITE, is_global = true },
  collecting = { top_level = "out:setvbuf 'no' local lines = {}", has_header = true, fields = [[
    on_record = function(record) table.insert(lines, record.value .. "\n") end,
    on_commit = function()
      local text = table.concat(lines)
      lines = {}
      assert(out:write(text))
    end]] },
  batches = { fields = [[on_batch = function(records)
    for _, record in ipairs(records) do out:write(record.value, "\n") end
  end]] },
}

-- Each follows the move of the export.
local REMEDIES = {
  file = function() end,
  directory = function() assert(os.remove(directory)) end,
  all = function() assert(os.remove(root .. "/filler")) end,
}

assert(disk.run(("mkdir '%s'"):format(beside)) == 0)
local store = assert(sediment.open(beside .. "/s", { background = false }))
local input = assert(store:topic("in", {}))
for i = 1, COUNT do assert(input:append(nil, ("%079d"):format(i))) end
local fill = "cd '%s'; dd if=/dev/zero of=filler bs=4k 2> /dev/null; truncate -s -%dK filler"
assert(disk.run(fill:format(root, FREE_KB)) == 0)

-- The global keeps each run's file from the collector, as compiled code can.
local script = SCRIPTS[kind]
disk.write(beside .. "/job.lua", ([[local DIRECTORY, PATH, MODE = %q, %q, %q
  os.execute("mkdir -p " .. DIRECTORY)
  local is_new = not os.rename(PATH, PATH)
  FILES = FILES or {}
  local out = %s assert(io.open(PATH, MODE))
  table.insert(FILES, out)
  %s
  if is_new then assert(out:write "header\n") end
  return { group = "g", topics = { "in" }, %s }]])
  :format(directory, path, mode, script.is_global and "FILES[1] or" or "", script.top_level or "",
    script.fields))
local job = assert(store:job(beside .. "/job.lua"))
repeat assert(job:run(1)) until job:stats().state == "retrying"
if kind == "collecting" then
  assert(job:run(1000))
  assert(#rawget(_G, "FILES") <= 2, "the records are repeated while the disk is full")
end
assert(disk.run(("mv '%s' '%s/moved'"):format(path, beside)) == 0)
REMEDIES[remedy]()
assert(job:wait(60000))

local lines = {}
for _, part in ipairs { disk.read(beside .. "/moved"), disk.read(path) } do
  assert(part:find "^header\n" or not script.has_header, "a header is missing")
  for line in part:gsub("^header\n", ""):gmatch "(.-)\n" do
    lines[assert(#line == 79 and tonumber(line), "a line is cut")] = true
  end
end
for i = 1, COUNT do assert(lines[i], "a record is missing") end
print "nothing is lost"
