-- Work in pieces: who goes through many records tells the pace of each, and after a piece of work it lets other requests run, where the
-- phase can.
local core = require "sediment.core"

local PIECE = 512                         -- records of no size
local BYTES_PER_RECORD = 256              -- as many bytes cost about as much as a record does

-- Without OpenResty's patches to nginx, ngx.sleep(0) logs a warning and does not poll for I/O. A longer sleep is opt-in, because it would
-- never end there in a program that waits by repeating ngx.sleep(0).
local SLICE_MS = 3

-- The function to call for each record, with its size in bytes.
return function(scheduler, polls)
  local done, resumed = 0, 0
  return function(bytes)
    done = done + 1 + bytes / BYTES_PER_RECORD
    if done < PIECE then return end
    done = 0
    if not scheduler:can_yield() then return end
    if not polls and scheduler.host.pause then return scheduler.host.pause() end
    if core.monotonic_ms() - resumed < SLICE_MS then return end
    scheduler:sleep(1)
    resumed = core.monotonic_ms()
  end
end
