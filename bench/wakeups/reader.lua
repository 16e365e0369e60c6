-- The reading side of the wake-up benchmark, for LuaJIT in any host.
--     luajit reader.lua luv|cqueues DIRECTORY PARTITIONS USER
local ffi = require "ffi" ---@type any

ffi.cdef [[
  int clock_gettime(int, long *); int getpid(void); int setuid(int);
]]

local reader = {}

local NOBODY = 65534
local time = ffi.new "long[2]"

---@return number microseconds of the monotonic clock, which all processes share
function reader.now()
  ffi.C.clock_gettime(1, time)
  return tonumber(time[0]) * 1e6 + tonumber(time[1]) / 1e3
end

--- Tails the topic until its record "end", and writes the arrival times to the file arrivals.
--- One partition is read by an iterator, and more by a table.
---@param sediment any
---@param scheduler? string
---@param directory string
---@param partitions integer
---@param user string
function reader.run(sediment, scheduler, directory, partitions, user)
  local file, times = assert(io.open(directory .. "/arrivals", "w")), {}
  local readonly = user == "read-only"
  if readonly then ffi.C.setuid(NOBODY) end -- This needs root.
  local store = assert(sediment.open(directory .. "/store",
    { scheduler = scheduler, background = false, readonly = readonly }))
  local function note(key)
    times[#times + 1] = reader.now()
    if key == "end" then
      assert(file:write(table.concat(times, " "), " end\n") and file:flush())
    end
  end
  assert(file:write(ffi.C.getpid(), "\n") and file:flush())
  if partitions > 1 then return assert(store:table("t", { follow = true, on_change = note })) end
  for _, key in store:topic("t"):records { follow = true } do note(key) end
end

local host, directory, partitions, user = ...
if directory then
  local sediment, loop = require "sediment", require(host)
  local function run() reader.run(sediment, host, directory, tonumber(partitions) or 1, user) end
  if host == "cqueues" then assert(loop.new():wrap(run):loop()) end
  coroutine.wrap(run)()
  loop.run()
end

return reader
