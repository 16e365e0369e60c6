-- A script file of store:job that leaves its flushes to the job. While the global IS_ROTATING is
-- set, each tick opens its file again. Its flush for that drops a buffer that waits for space.
local out = assert(io.open("exported", "a"))

local function rotate()
  if not (rawget(_G, "IS_ROTATING") and out:flush()) then return end
  out:close()
  out = assert(io.open("exported", "a"))
end

return {
  group = "exporter", topics = { "events" }, tick_ms = 5, on_tick = rotate,
  on_record = function(record) assert(out:write(record.value, "\n")) end,
}
