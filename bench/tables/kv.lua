-- store:kv beside LMDB with a writable map: CPU time, as medians of alternating rounds. LuaJIT
-- calls LMDB through its FFI, and Lua 5.4 through lmdb_module.c.
--     lua bench/tables/kv.lua DIRECTORY KEYS
local median = require "median"
local sediment = require "sediment"

local ROUNDS, VALUE = 9, ("v"):rep(100)
local directory, count = arg[1], assert(tonumber(arg[2]))
local has_jit = rawget(_G, "jit") ~= nil

-- Each side gets its own loop, so that LuaJIT compiles it as it would in a program.
local LOOP = [[
  local db, keys, first, calls, value, store = ...
  local began, count = os.clock(), #keys
  for i = first + 1, first + calls do
    local key = keys[i %% count + 1]
    %s
  end
  return (os.clock() - began) / calls * 1e6
]]

-- `limit` is for Lua 5.4 with 10,000 keys.
local ROWS = {
  { name = "get", calls = 200000, limit = 0.75, code = "assert(db:get(key))" },
  { name = "put", calls = 50000, limit = 1, code = "assert(db:put(key, value))" },
  {
    name = "range of 100 keys", calls = 3000, limit = 1.5,
    code = "for _, v in db:range { after = key, limit = 100 } do keys.last = v end",
  },
  { name = "put of a new key", calls = 20000, limit = 1, code = "assert(db:put(key .. i, value))" },
  {
    name = "incr", calls = 50000, limit = 0.9, code = "assert(db:incr(key, 1))",
    lmdb = "assert(db:put(key, tostring(db:get(key) + 1)))",
  },
  {
    name = "transaction on one key", calls = 20000, lmdb = false,
    code = [[assert(store:transaction(function(tx)
      tx:put(db, key, tx:get(db, key) + 1)
    end))]],
  },
}

assert(require("lfs").mkdir(directory))
local store = assert(sediment.open(directory .. "/store"))
local keys, kv, lmdb = {}, nil, nil
for i = 1, count do keys[i] = ("key-%012d"):format(i * 7919 % count) end

-- Both sides get a new table, so that they hold the same keys.
local function fill(name, value)
  local path = directory .. "/" .. name
  assert(require("lfs").mkdir(path))
  kv = assert(store:kv(name))
  lmdb = require(has_jit and "tables.lmdb" or "lmdb_module")(path, function() end, true)
  for _, key in ipairs(keys) do assert(kv:put(key, value) and lmdb:put(key, value)) end
end

local function measure(row)
  local our_loop = assert(load(LOOP:format(row.code)))
  local their_loop = row.lmdb ~= false and assert(load(LOOP:format(row.lmdb or row.code)))
  local ours, theirs, ratios = {}, {}, {}
  for round = 1, ROUNDS do
    ours[round] = our_loop(kv, keys, round * row.calls, row.calls, VALUE, store)
    if their_loop then
      theirs[round] = their_loop(lmdb, keys, round * row.calls, row.calls, VALUE)
      ratios[round] = ours[round] / theirs[round]
    end
  end
  local line = ("%-32s%10.2f"):format(row.name, median(ours))
  if not their_loop then return line end
  line = ("%s%10.2f%8.2f"):format(line, median(theirs), median(ratios))
  if has_jit or count ~= 10000 then return line end
  return ("%s%9.2f%s"):format(line, row.limit, median(ratios) > row.limit and "  SHORT" or "")
end

local title = ("%s, %d keys"):format(arg[-1], count)
print(("%-32s%10s%10s%8s%9s"):format(title, "kv, us", "LMDB, us", "ratio", "at most"))
fill("values", VALUE)
for _, row in ipairs(ROWS) do
  if row.name == "incr" then fill("counters", "0") end
  print(measure(row))
end
assert(store:close())
