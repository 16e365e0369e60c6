-- `get` of store:kv against a plain shared table, with nothing new: medians of alternating rounds.
--     lua5.4 bench/tables/kv.lua
local sediment = require "sediment"

local ROUNDS, GETS = 21, 300000

-- Each table gets its own loop, so that LuaJIT compiles it as it would in a program.
local LOOP = [[
  local state, keys, gets = ...
  local began, count = os.clock(), #keys
  for i = 1, gets do assert(state:get(keys[i % count + 1])) end
  return (os.clock() - began) / gets * 1e9
]]

local function median(list)
  table.sort(list)
  return list[math.ceil(#list / 2)]
end

local path = os.tmpname()
os.remove(path)
local store = assert(sediment.open(path))
for _, count in ipairs { 1, 1000, 100000 } do
  local kv, keys = assert(store:kv("t" .. count)), {}
  for i = 1, count do
    keys[i] = "user:" .. i
    assert(kv:put(keys[i], "value " .. i))
  end
  local plain = assert(store:table("t" .. count, { shared = true }))
  local time_plain, time_kv, times, ratios = assert(load(LOOP)), assert(load(LOOP)), {}, {}
  for round = 1, ROUNDS do
    times[round] = time_plain(plain, keys, GETS)
    ratios[round] = time_kv(kv, keys, GETS) / times[round]
  end
  print(("%6d keys: shared table %3.0f ns, kv %.2fx"):format(count, median(times), median(ratios)))
end
assert(store:close())
os.execute("rm -r '" .. path .. "'")
