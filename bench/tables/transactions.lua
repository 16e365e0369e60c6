-- Transfers between two of 100,000 keys, each with an event, beside SQLite and LMDB. Rounds
-- alternate, so that all stores meet the same load on the machine.
--     luajit bench/tables/transactions.lua [DIRECTORY ON A DISK]
local ffi = require "ffi" ---@type any
local lfs = require "lfs"
local banks = require "tables.banks"

ffi.cdef "int clock_gettime(int clock, long *time); int usleep(unsigned us); void sync(void);"
local time = ffi.new "long[2]"

local ROUNDS, ROUND_SECONDS, PROCESSES = 5, 0.5, 8

local function seconds()
  ffi.C.clock_gettime(1, time)
  return tonumber(time[0]) + tonumber(time[1]) / 1e9
end

-- One writer of a round. It warms up, reports that, and reads when to start.
local function write(name, directory, sync, seed)
  local bank = banks[name](directory, sync)
  local batch = sync and 1 or 100
  math.randomseed(seed)
  local function run(until_time)
    local count = 0
    repeat
      for _ = 1, batch do bank.transfer(banks.two_keys()) end
      count = count + batch
    until seconds() >= until_time
    return count
  end
  run(seconds() + ROUND_SECONDS / 2)
  assert(io.open(("%s/ready-%d"):format(directory, seed), "w")):close()
  while not lfs.attributes(directory .. "/start") do ffi.C.usleep(1000) end
  local began = seconds()
  local count = run(began + ROUND_SECONDS)
  print(count, began, seconds())
  while not lfs.attributes(directory .. "/stop") do
    io.stdout:flush()
    ffi.C.usleep(1000)
  end
  bank.close()
end

if arg[1] == "--write" then return write(arg[2], arg[3], arg[4] == "true", tonumber(arg[5])) end

local root = ("%s/transactions-%d"):format(arg[1] or "build/bench/data", os.time())
local seeds = 0

local function round(name, sync, processes)
  local directory, pipes = root .. "/" .. name, {}
  ffi.C.sync()
  for i = 1, processes do
    local command = ("%s %s --write %s '%s' %s %d")
      :format(arg[-1], arg[0], name, directory, sync, seeds + i)
    pipes[i] = assert(io.popen(command))
  end
  local deadline = seconds() + 60
  for i = 1, processes do
    while not lfs.attributes(("%s/ready-%d"):format(directory, seeds + i)) do
      assert(seconds() < deadline, "a writer did not start")
      ffi.C.usleep(1000)
    end
  end
  seeds = seeds + processes
  assert(io.open(directory .. "/start", "w")):close()
  local total, first, last = 0, math.huge, 0
  for _, pipe in ipairs(pipes) do
    local count, began, ended = pipe:read("*n", "*n", "*n")
    total = total + assert(count, "a writer failed")
    first, last = math.min(first, began), math.max(last, ended)
  end
  assert(io.open(directory .. "/stop", "w")):close()
  for _, pipe in ipairs(pipes) do pipe:close() end
  assert(os.remove(directory .. "/start") and os.remove(directory .. "/stop"))
  return total / (last - first)
end

local LABELS = {
  sediment = "Sediment", sqlite = "SQLite (WAL)", lmdb = "LMDB", writemap = "LMDB (MDB_WRITEMAP)",
}

local function compare(title, sync, processes, names, required)
  local rates = {}
  for _, name in ipairs(names) do rates[name] = {} end
  for r = 1, ROUNDS do
    for _, name in ipairs(names) do rates[name][r] = round(name, sync, processes) end
  end
  print(title)
  for _, name in ipairs(names) do
    table.sort(rates[name])
    rates[name] = rates[name][math.ceil(ROUNDS / 2)]
    io.write(("  %-22s%10.0f/s"):format(LABELS[name], rates[name]))
    local ratio, least = rates.sediment / rates[name], required[name]
    if name ~= "sediment" then io.write(("%8.2fx"):format(ratio)) end
    if least then io.write(("   required %.1fx"):format(least)) end
    local shortfall = least and 100 - 100 * ratio / least or 0
    if shortfall > 0 then io.write((": SHORT by %.0f%%"):format(shortfall)) end
    print()
  end
end

local ALL = { "sediment", "sqlite", "lmdb", "writemap" }
assert(lfs.mkdir(root))
for _, name in ipairs(ALL) do
  assert(lfs.mkdir(root .. "/" .. name))
  banks[name](root .. "/" .. name, false, true).close()
end
print(("transactions on two of %d keys with an event, LuaJIT; Sediment's rate over each peer's")
  :format(banks.KEYS))
compare("not synced", false, 1, ALL, { sqlite = 5, lmdb = 2 })
compare("synced, one writer", true, 1, { "sediment", "sqlite" }, { sqlite = 0.9 })
compare("synced, eight processes", true, PROCESSES, { "sediment", "sqlite" }, { sqlite = 2 })
for _, name in ipairs(ALL) do
  local bank = banks[name](root .. "/" .. name, false)
  assert(bank.total() == banks.KEYS * banks.BALANCE, name .. " has lost money")
  bank.close()
end
os.execute(("rm -rf '%s'"):format(root))
