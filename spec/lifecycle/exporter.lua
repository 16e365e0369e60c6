-- A script file of store:job that leaves its flushes to the job. While the global IS_ROTATING is
-- set, each tick moves its open file to whatever has that name, and keeps the buffer.
local core = require "sediment.core"

local out = assert(io.open("exported", "a"))

local function rotate()
  if rawget(_G, "IS_ROTATING") then core.reopen_stream(out, "exported") end
end

return {
  group = "exporter", topics = { "events" }, tick_ms = 5, on_tick = rotate,
  on_record = function(record) assert(out:write(record.value, "\n")) end,
}
