-- A script file of store:job that leaves its flushes to the job. While the global IS_ROTATING is
-- set, each tick rotates its output to a full disk, so that the job resumes from its last commit.
local out = assert(io.open("exported", "a"))

local function rotate()
  local full = rawget(_G, "IS_ROTATING") and io.open("/dev/full", "a")
  if not full then return end
  out:close()
  out = full
end

return {
  group = "exporter", topics = { "events" }, tick_ms = 5, on_tick = rotate,
  on_record = function(record) assert(out:write(record.value, "\n")) end,
}
