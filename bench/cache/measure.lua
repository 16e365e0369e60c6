-- Runs one side in the data's directory, and checks its state. It prints the elapsed milliseconds
-- until the first key was read, and until every key was.
--     lua measure.lua GROUP SIDE KEYS [SERVERS]
local changelog = require "cache.changelog"
local now_ms = require("cache_peers").now_ms
local sides = require "cache.sides"

local side = sides.groups[tonumber(arg[1])][tonumber(arg[2])]
local setting = { keys = assert(tonumber(arg[3])), servers = arg[4] }

-- The keys are parts of one string, so that no side finds them interned, or must collect them.
local parts, KEY_BYTES = {}, #changelog.key(1)
changelog.each_live(setting.keys, function(number) parts[#parts + 1] = changelog.key(number) end)
local keys = table.concat(parts)
for i = #parts, 1, -1 do parts[i] = nil end
require "sediment"
require "sqlite_module"
collectgarbage()

local began = now_ms()
local get, close = side.open(setting)
assert(get(keys:sub(1, KEY_BYTES)))
local ready = now_ms()
for at = 1, #keys, KEY_BYTES do assert(get(keys:sub(at, at + KEY_BYTES - 1))) end
local ended = now_ms()

for number = 1, setting.keys, 97 do
  assert(get(changelog.key(number)) == changelog.last_value(number, setting.keys), "a wrong value")
end
assert(get(changelog.key(setting.keys + 1)) == nil, "a deleted key")
if close then close() end
print(ready - began, ended - began)
os.exit(0) -- Freeing a large table would only take time.
