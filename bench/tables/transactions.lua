-- Transfers between two of 100,000 keys, each with an event, beside SQLite and LMDB. Rounds
-- alternate, so that all stores meet the same load on the machine.
--     luajit bench/tables/transactions.lua [DIRECTORY ON A DISK]
local ffi = require "ffi" ---@type any
local lfs = require "lfs"
local median = require "median"
local banks = require "tables.banks"

ffi.cdef "int clock_gettime(int clock, long *time); int usleep(unsigned us); void sync(void);"
local time = ffi.new "long[2]"

local ROUNDS, ROUND_SECONDS, PROCESSES = 5, 0.5, 8

local function seconds()
  ffi.C.clock_gettime(1, time)
  return tonumber(time[0]) + tonumber(time[1]) / 1e9
end

local function await_file(path)
  local deadline = seconds() + 60
  while not lfs.attributes(path) do
    assert(seconds() < deadline, "timed out waiting for " .. path)
    ffi.C.usleep(1000)
  end
end

-- One writer of a round. Files tell it when to start and when to close.
local function write(name, directory, sync, seed, alone)
  local bank = banks[name](directory, sync, false, alone)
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
  await_file(directory .. "/start")
  local began, cpu = seconds(), os.clock()
  local count = run(began + ROUND_SECONDS)
  print(count, began, seconds(), os.clock() - cpu)
  io.stdout:flush()
  await_file(directory .. "/stop")
  bank.close()
end

if arg[1] == "--write" then
  return write(arg[2], arg[3], arg[4] == "true", tonumber(arg[5]), arg[6] == "1")
end

local root = ("%s/transactions-%d"):format(arg[1] or "build/bench/data", os.time())
local seeds = 0

local function round(name, sync, processes)
  local directory, pipes = root .. "/" .. name, {}
  ffi.C.sync()
  for i = 1, processes do
    local command = ("%s %s --write %s '%s' %s %d %d")
      :format(arg[-1], arg[0], name, directory, sync, seeds + i, processes)
    pipes[i] = assert(io.popen(command))
  end
  for i = 1, processes do await_file(("%s/ready-%d"):format(directory, seeds + i)) end
  seeds = seeds + processes
  assert(io.open(directory .. "/start", "w")):close()
  local total, first, last, cpu = 0, math.huge, 0, 0
  for _, pipe in ipairs(pipes) do
    local count, began, ended, used = pipe:read("*n", "*n", "*n", "*n")
    total, cpu = total + assert(count, "a writer failed"), cpu + used
    first, last = math.min(first, began), math.max(last, ended)
  end
  assert(io.open(directory .. "/stop", "w")):close()
  for _, pipe in ipairs(pipes) do pipe:close() end
  assert(os.remove(directory .. "/start") and os.remove(directory .. "/stop"))
  return total / (last - first), cpu / total * 1e6
end

local LABELS = {
  sediment = "Sediment", sqlite = "SQLite (WAL)", lmdb = "LMDB", writemap = "LMDB (MDB_WRITEMAP)",
}

local function compare(title, sync, processes, names, required)
  local rates, cpu = {}, {}
  for _, name in ipairs(names) do rates[name], cpu[name] = {}, {} end
  for r = 1, ROUNDS do
    for _, name in ipairs(names) do rates[name][r], cpu[name][r] = round(name, sync, processes) end
  end
  print(title)
  for _, name in ipairs(names) do
    rates[name] = median(rates[name])
    io.write(("  %-20s%8.1f us CPU%9.0f/s"):format(LABELS[name], median(cpu[name]), rates[name]))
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
compare("not synced", false, 1, ALL, { sqlite = 5, lmdb = 2, writemap = 1 })
compare("synced, one writer", true, 1, { "sediment", "sqlite" }, { sqlite = 0.9 })
compare("synced, eight processes", true, PROCESSES, { "sediment", "sqlite" }, { sqlite = 2 })
for _, name in ipairs(ALL) do
  local bank = banks[name](root .. "/" .. name, false)
  assert(bank.total() == banks.KEYS * banks.BALANCE, name .. " has lost money")
  bank.close()
end
os.execute(("rm -rf '%s'"):format(root))
