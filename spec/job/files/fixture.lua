-- A job's script file that writes to the file PATH, and the input 1, 2, 3. The script reports to
-- the spec through the global OUT.
local disk = require "disk"
local jobs = require "job.fixture"
local support = require "support"

local fixture = { drain = jobs.drain, fails = jobs.fails }

fixture.EXPORT = "on_record = function(r) out:write(r.value) end"

local started

function fixture.begin()
  fixture.store, fixture.input = jobs.begin()
  fixture.directory, fixture.path, started = support.foreign(), jobs.path, {}
  for n = 1, 3 do assert(fixture.input:append(nil, tostring(n))) end
  return fixture.store, fixture.input, fixture.directory
end

function fixture.cleanup()
  for _, job in ipairs(started) do job:close() end
  for _, name in ipairs { "OUT", "GROUP" } do rawset(_G, name, nil) end
  jobs.cleanup()
end

local function output_path() return fixture.directory .. "out" end

--- The file is full until `free_disk` is called.
function fixture.fill_disk()
  assert(disk.run(("ln -s /dev/full '%s'"):format(output_path())) == 0)
end

function fixture.free_disk() assert(os.remove(output_path())) end

function fixture.create_fifo() assert(disk.run(("mkfifo '%s'"):format(output_path())) == 0) end

function fixture.exported() return disk.read(output_path()) end

--- Returns the path of the script.
function fixture.write(top_level, fields)
  local text = "local PATH = %q\n%s\nreturn { group = GROUP or 'g', topics = { 't' }, %s }"
  disk.write(fixture.directory .. "s.lua", text:format(output_path(), top_level, fields))
  return fixture.directory .. "s.lua"
end

function fixture.start(script)
  started[#started + 1] = assert(fixture.store:job(script))
  return started[#started]
end

function fixture.committed()
  local group = fixture.store:group "g"
  return group and group.offsets.t and group.offsets.t[0].offset or 0
end

--- Returns the job's error.
function fixture.await_retry(job)
  for _ = 1, 5000 do
    if job:stats().state == "retrying" then return job:stats().error end
    assert(job:run(1))
  end
  error "the job does not fail"
end

return fixture
