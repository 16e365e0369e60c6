-- Processes that append to one partition, or put into one kv of 10,000 keys: their total
-- rate against one process, and the latency of a call. The rounds alternate.
--     luajit bench/log/writers.lua DIRECTORY
local ffi = require "ffi"
local median = require "median"
local sediment = require "sediment"

ffi.cdef "int clock_gettime(int clock, long *time); int usleep(unsigned us);"

local ROUNDS, KEYS, TARGET, MONOTONIC = 5, 10000, 0.7, 1
local CALLS = { append = 4000000, put = 1200000 }
local SAMPLE_EVERY = 17 -- Reading the clock for each call would lower the contention.

local time = ffi.new "long[2]"

local function now()
  ffi.C.clock_gettime(MONOTONIC, time)
  return tonumber(time[0]) + tonumber(time[1]) / 1e9
end

-- Prints the seconds from `start` to its last call, and two percentiles of a call.
local function write(path, method, count, start)
  local store = assert(sediment.open(path))
  local target = assert(method == "put" and store:kv "t" or store:topic("t", {}))
  local call, keys, value, samples = target[method], {}, ("v"):rep(100), {}
  for i = 1, KEYS do keys[i] = ("%016d"):format(i) end
  assert(call(target, keys[1], value))
  ffi.C.usleep(math.max(0, start - now()) * 1e6)
  for i = 0, count - 1, SAMPLE_EVERY do
    for j = i + 1, i + SAMPLE_EVERY - 1 do assert(call(target, keys[j % KEYS + 1], value)) end
    local began = now()
    assert(call(target, keys[i % KEYS + 1], value))
    samples[#samples + 1] = now() - began
  end
  local took = now() - start
  table.sort(samples)
  print(took, samples[math.ceil(#samples * 0.99)], samples[math.ceil(#samples * 0.999)])
  io.stdout:flush()
  assert(store:close())
end

local function turn(method, processes)
  local path, start, children = arg[1] .. "/writers", now() + 0.4, {}
  for i = 1, processes do
    children[i] = assert(io.popen(("%s %s '%s' %s %d %.6f"):format(
      arg[-1], arg[0], path, method, CALLS[method] / processes, start)))
  end
  local worst = { 0, 0, 0 }
  for _, child in ipairs(children) do
    for i = 1, 3 do worst[i] = math.max(worst[i], (assert(child:read "*n", "a writer failed"))) end
  end
  for _, child in ipairs(children) do child:close() end
  os.execute(("rm -r '%s'"):format(path))
  return { rate = CALLS[method] / worst[1], p99 = worst[2], p999 = worst[3] }
end

local function median_of(turns, field)
  return median(turns, function(each) return each[field] end)
end

if arg[2] then return write(arg[1], arg[2], tonumber(arg[3]), tonumber(arg[4])) end
print(("writers    million/s   of one (target %.1f)    p99 us  p99.9 us"):format(TARGET))
for _, method in ipairs { "append", "put" } do
  local turns = { [1] = {}, [2] = {}, [4] = {} }
  for round = 1, ROUNDS do
    for _, processes in ipairs { 1, 2, 4 } do
      local result = turn(method, processes)
      turns[processes][round] = result
      result.ratio = result.rate / turns[1][round].rate
    end
  end
  for _, processes in ipairs { 1, 2, 4 } do
    local list = turns[processes]
    print(("%-6s %d %11.2f %21.2f %9.1f %9.1f"):format(method, processes,
      median_of(list, "rate") / 1e6, median_of(list, "ratio"), median_of(list, "p99") * 1e6,
      median_of(list, "p999") * 1e6))
  end
end
