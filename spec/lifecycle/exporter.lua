-- A script file of store:job that leaves its flushes to the job. While the global IS_ROTATING is
-- set, each tick points its open file to a full disk, and keeps the buffer.
local core = require "sediment.core"

local out = assert(io.open("exported", "a"))

local function rotate()
  if rawget(_G, "IS_ROTATING") then core.reopen_stream(out, "/dev/full") end
end

return {
  group = "exporter", topics = { "events" }, tick_ms = 5, on_tick = rotate,
  on_record = function(record) assert(out:write(record.value, "\n")) end,
}
