-- One round of bench/tables/init.lua, in a process of its own.
--     luajit process.lua DIRECTORY KEYS lmdb|writemap|kv|snapshot [load]
local ffi = require "ffi" ---@type any
local open_lmdb = require "tables.lmdb"
local sediment = require "sediment"

local directory, count, system, loading = arg[1], assert(tonumber(arg[2])), arg[3], arg[4]
local GETS, PUTS, FILLER = 1000000, 50000, ("v"):rep(84)

ffi.cdef "int clock_gettime(int clock, long *time);"
local time = ffi.new "long[2]"

---@return number
local function microseconds()
  ffi.C.clock_gettime(1, time)
  return tonumber(time[0]) * 1e6 + tonumber(time[1]) / 1e3
end

local function key(i) return ("%016d"):format(i * 104729 % count) end

local function load(put)
  for i = 1, count do put(key(i), key(i) .. FILLER) end
end

local function timed(f, times)
  local began = microseconds()
  for i = 1, times do f(i) end
  return (microseconds() - began) / times
end

local store, cache ---@type any, any
local open = timed(function()
  if system == "lmdb" or system == "writemap" then
    cache = open_lmdb(directory, loading and load, system == "writemap")
  else
    store = assert(sediment.open(directory .. "/" .. system))
    if system == "kv" then
      cache = assert(store:kv "t")
      if loading then load(function(k, v) assert(cache:put(k, v)) end) end
    else
      local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
      if loading then load(function(k, v) assert(topic:append(k, v)) end) end
      cache = assert(store:table("t", { snapshot = true }))
    end
  end
  assert(cache:get(key(1)) == key(1) .. FILLER)
end, 1)

if not loading then
  local function get(i) assert(#cache:get(key(i * 37)) == 100) end
  local first_get, second_get = timed(get, GETS), timed(get, GETS)
  local collection = timed(function() collectgarbage() end, 1)
  local private = assert(io.open "/proc/self/status"):read("*a"):match "RssAnon:%s*(%d+)" / 1024
  local put = timed(function(i)
    local k = key(i * 11)
    assert(cache:put(k, k .. FILLER))
  end, PUTS)
  print(private, collection / 1000, open / 1000, first_get, second_get, put)
end
if store then assert(cache:close() and store:close()) end
