-- One round of the ordered table's comparison in bench/tables/init.lua, in a process of its own.
--     luajit ordered.lua DIRECTORY KEYS lmdb|ordered|shared [load]
local bit = require "bit"
local lfs = require "lfs"
local open_lmdb = require "tables.lmdb"
local sediment = require "sediment"

local directory, count, system, loading = arg[1], assert(tonumber(arg[2])), arg[3], arg[4]
local SEEKS, PAGES, VALUE = 200000, 10000, ("v"):rep(100)

-- Distinct keys of 16 bytes that arrive in a random order.
local function key(i)
  local mixed = bit.tobit(i * 40503 % 2 ^ 32 * 40503 % 2 ^ 32)
  mixed = bit.bxor(mixed, bit.rshift(mixed, 15)) % 2 ^ 32 * 1103515 % 2 ^ 32
  return ("user:%011d"):format(mixed)
end

local function load(put)
  for i = 1, count do put(key(i), VALUE) end
end

-- Microseconds of CPU time per call, without making the keys.
local function timed(f, times)
  local keys, seconds = {}, 0
  for _ = 1, times / 1000 do
    for i = 1, 1000 do keys[i] = key(math.random(count)) end
    local began = os.clock()
    for i = 1, 1000 do f(keys[i]) end
    seconds = seconds + os.clock() - began
  end
  return seconds / times * 1e6
end

local store, cache, bytes ---@type any, any, number
if system == "lmdb" then
  cache = open_lmdb(directory, loading and load)
  bytes = lfs.attributes(directory .. "/data.mdb", "size")
else
  store = assert(sediment.open(directory .. "/" .. system))
  local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
  if loading then load(function(k, v) assert(topic:append(k, v)) end) end
  cache = assert(store:table("t", { shared = true, ordered = system == "ordered" }))
  bytes = cache:stats().file_bytes
end

local function page(options)
  local size = 0
  for k, value in cache:range(options) do size = size + #k + #value end
  assert(size % 116 == 0)
end

if not loading then
  local function get(k) assert(#cache:get(k) == 100) end
  local function if_ordered(f, times) return system == "shared" and 0 or timed(f, times) end
  local function first(k) assert(cache:range { after = k, limit = 1 }() ~= k) end
  timed(get, count) -- This maps the pages.
  print(bytes / count, timed(get, SEEKS),
    if_ordered(function(k) assert(cache:ceiling(k) == k) end, SEEKS),
    if_ordered(first, SEEKS),
    if_ordered(function(k) page { after = k, limit = 100 } end, PAGES),
    if_ordered(function(k) page { after = k, limit = 100, reverse = true } end, PAGES))
end
if store then assert(cache:close() and store:close()) end
