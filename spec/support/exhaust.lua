-- Takes resources away from the running process, and gives them back. Each function returns the
-- one that ends the shortage.
local exhaust = {}

local SPARE_DESCRIPTORS = 256

local function limit(option, value)
  local status = os.execute(("prlimit --pid $PPID --%s=%s:"):format(option, value))
  assert(status == true or status == 0, "prlimit has failed")
end

local function soft_limit(name)
  local file = assert(io.open "/proc/self/limits")
  local text = file:read "*a"
  file:close()
  return text:match(name .. "%s+(%w+)")
end

--- No file can be written, as on a full disk.
function exhaust.disk()
  local before = soft_limit "Max file size"
  io.flush()
  limit("fsize", 0)
  return function() limit("fsize", before) end
end

--- No large block of memory can be allocated.
function exhaust.memory()
  local before = soft_limit "Max address space"
  local file = assert(io.open "/proc/self/status")
  local kilobytes = tonumber(file:read("*a"):match "VmSize:%s*(%d+)")
  file:close()
  limit("as", ("%.0f"):format((kilobytes + 256 * 1024) * 1024))
  return function() limit("as", before) end
end

--- No descriptor is free. The second result takes those that have become free since.
function exhaust.descriptors()
  local before, files, highest = soft_limit "Max open files", {}, 0
  for name in require("lfs").dir "/proc/self/fd" do
    highest = math.max(highest, tonumber(name) or 0)
  end
  limit("nofile", math.min(tonumber(before), highest + SPARE_DESCRIPTORS))
  local function take()
    repeat
      local file = io.open "/dev/null"
      files[#files + 1] = file
    until not file
  end
  collectgarbage() -- A finalizer would free descriptors at any moment.
  take()
  return function()
    for _, file in ipairs(files) do file:close() end
    limit("nofile", before)
  end, take
end

return exhaust
