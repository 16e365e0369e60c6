-- An event loop for a worker, which runs only while a step turns it.

local function now() return require("sediment.core").monotonic_ms() end

local function is_readable(fd)
  local file = io.open("/proc/self/fdinfo/" .. fd)
  if not file then return true end -- No descriptor is free, and a needless wake-up does no harm.
  local count = file:read("*a"):match "eventfd%-count:%s*(%x+)"
  file:close()
  return count ~= "0"
end

--- Returns the option `scheduler`, and a function that resumes the coroutines that are due. That
--- returns whether any are left.
return function()
  local waiting = {}
  local scheduler = {
    log = function() end, -- A topic may be deleted for a while.
    spawn = function(f) waiting[#waiting + 1] = { thread = coroutine.create(f), due = 0 } end,
    wait = function(fd, ms)
      waiting[#waiting + 1] = { thread = coroutine.running(), fd = fd, due = now() + ms }
      coroutine.yield()
    end,
  }
  return scheduler, function()
    local round = waiting
    waiting = {}
    for _, waiter in ipairs(round) do
      if now() >= waiter.due or is_readable(waiter.fd) then assert(coroutine.resume(waiter.thread))
      else waiting[#waiting + 1] = waiter end
    end
    require("sediment.core").sleep_ms(1)
    return waiting[1] ~= nil
  end
end
