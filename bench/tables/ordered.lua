-- An ordered table beside LMDB and an unordered one, in one process. Short rounds alternate, so
-- that all of them meet the same load on the machine.
--     luajit bench/tables/ordered.lua [KEYS]
local bit = require "bit"
local lfs = require "lfs"
local open_lmdb = require "tables.lmdb"
local sediment = require "sediment"
local support = require "support"

local KEYS = math.floor(tonumber(arg[1]) or 1000000)
local ROUNDS, FILLER = 20, ("v"):rep(84)

-- Distinct keys of 16 bytes, in a random order.
local function key(i)
  local mixed = i * 40503 % 2 ^ 32 * 40503 % 2 ^ 32
  return ("user:%011d"):format(bit.bxor(mixed, bit.rshift(mixed, 15)) % 2 ^ 32 * 1103515 % 2 ^ 32)
end

local function fill(put)
  for i = 1, KEYS do put(key(i), key(i) .. FILLER) end
end

-- Each measurement gets its own copy of this code, and thus its own traces.
local OPERATIONS = [[
local cache, row = ...
local value = ("v"):rep(100)
local function page(options)
  local size = 0
  for k, v in cache:range(options) do size = size + #k + #v end
  assert(size % 116 == 0)
end
local function timed(f, keys)
  local began = os.clock()
  for i = 1, #keys do f(keys[i]) end
  return (os.clock() - began) / #keys * 1e6
end
local operations = {
  function(k) assert(#cache:get(k) == 100) end,
  function(k) assert(cache:ceiling(k) == k) end,
  function(k) page { after = k, limit = 1 } end,
  function(k) page { after = k, limit = 100 } end,
  function(k) page { after = k, limit = 100, reverse = true } end,
  function(k) assert(cache:put(k .. "+", value)) end,
}
return function(keys) return timed(operations[row], keys) end]]
local ROWS = { "get", "ceiling", "page of 1", "page of 100", "reverse page of 100", "new key" }
local CALLS = { 20000, 20000, 10000, 1000, 1000, 2000 }

local function system(cache, bytes, ordered)
  local timers = {}
  for row = 1, #ROWS do
    local applies = ordered or row == 1 or row == #ROWS
    timers[row] = applies and assert(load(OPERATIONS))(cache, row)
  end
  for i = 1, KEYS do assert(cache:get(key(i))) end -- This maps the pages.
  return { timers = timers, bytes = bytes }
end

local directory = support.foreign()
local store = assert(sediment.open(directory .. "/store", { background = false }))

local function shared(name, ordered)
  local topic = assert(store:topic(name, { cleanup_policy = "compact" }))
  fill(function(k, value) assert(topic:append(k, value)) end)
  local began = os.clock()
  local state = assert(store:table(name, { shared = true, ordered = ordered }))
  print(("Building the %s table from the log took %.2f s"):format(name, os.clock() - began))
  return system(state, state:stats().file_bytes, ordered)
end

local function lmdb(has_writemap)
  local cache = open_lmdb(directory, fill, has_writemap)
  -- A writable map makes the file sparse, with the same pages in use.
  return system(cache, lfs.attributes(directory .. "/lmdb/data.mdb", "size"), true)
end

local systems = {
  lmdb(false), lmdb(true),
  shared("ordered", true), shared("unordered", false),
}

-- A median would depend on which rounds the garbage collector runs in.
local function means(row)
  local results = {}
  for _ = 1, ROUNDS do
    for s, each in ipairs(systems) do
      if not each.timers[row] then break end
      local keys = {}
      for i = 1, CALLS[row] do keys[i] = key(math.random(KEYS)) end
      collectgarbage()
      results[s] = (results[s] or 0) + each.timers[row](keys) / ROUNDS
    end
  end
  return results
end

print(("%d random keys, 100-byte values, LuaJIT, CPU time; the ratios are rates"):format(KEYS))
print(("%-26s%10s%18s%18s%18s"):format("", "lmdb", "writemap", "ordered", "unordered"))
print(("%-26s%10.1f%36.1f%18.1f"):format("file, bytes per key", systems[1].bytes / KEYS,
  systems[3].bytes / KEYS, systems[4].bytes / KEYS))
for row, name in ipairs(ROWS) do
  local us = means(row)
  io.write(("%-26s%10.2f"):format(name .. ", us", us[1]))
  for s = 2, #us do io.write(("%10.2f%7.2fx"):format(us[s], us[1] / us[s])) end
  print()
end
assert(store:close())
support.cleanup()
