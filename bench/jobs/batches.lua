-- on_batch beside on_record under sediment run, and the memory that a backlog takes.
--     lua bench/jobs/batches.lua [ROUNDS]
local median = require "median"
local sediment = require "sediment"

local ROUNDS = tonumber(arg[1] or "5")
local BACKLOG_BYTES, MEMORY_LIMIT_MB = 100e6, 20
local directory = assert(io.popen "mktemp -d"):read "*l"

-- It prints its CPU time, and the most private memory that one of its calls has seen.
local SCRIPT = [[
local way, topic = ...
local calls, peak_kb = 0, 0
local function sample()
  local file = assert(io.open "/proc/self/status")
  peak_kb = math.max(peak_kb, tonumber(file:read("*a"):match "RssAnon:%s*(%d+)"))
  file:close()
end
local function write(out, record) out:write(record.value, "\n") end
local out = assert(io.open("/dev/null", "w"))
local functions = {
  empty_record = function() end,
  empty_batch = function() end,
  file_record = function(record) write(out, record) end,
  file_batch = function(records) for i = 1, #records do write(out, records[i]) end end,
  memory_batch = function(records)
    local lines = {}
    for i, record in ipairs(records) do lines[i] = record.value end
    out:write(table.concat(lines, "\n"))
    sample()
  end,
}
return { topics = { topic }, [way:find "batch" and "on_batch" or "on_record"] = functions[way],
  on_done = function() print(os.clock(), peak_kb / 1000) end }]]

local file = assert(io.open(directory .. "/job.lua", "w"))
assert(file:write(SCRIPT) and file:close())
local store = assert(sediment.open(directory .. "/store", { background = false }))

local function fill(size)
  local topic, value = assert(store:topic("of" .. size, {})), ("x"):rep(size)
  for _ = 1, BACKLOG_BYTES / size do assert(topic:append(nil, value)) end
  assert(topic:flush())
end

local function run(way, size)
  local command = "%s bin/sediment run -q --store %s/store --from earliest %s/job.lua %s of%d"
  local pipe = assert(io.popen(command:format(arg[-1], directory, directory, way, size)))
  local seconds, megabytes = pipe:read("*n", "*n")
  pipe:close()
  return assert(seconds, way), megabytes
end

local function compare(body, size)
  local records, batches, ratios = {}, {}, {}
  for round = 1, ROUNDS do
    records[round], batches[round] = run(body .. "_record", size), run(body .. "_batch", size)
    ratios[round] = batches[round] / records[round]
  end
  local us = 1e6 / (BACKLOG_BYTES / size)
  print(("%-8s %-28s on_record %5.2f us  on_batch %5.2f us  %.2fx"):format(arg[-1],
    body .. ", CPU per record", median(records) * us, median(batches) * us, median(ratios)))
end

local is_within_limit = true
for _, size in ipairs { 200, 100000 } do
  fill(size)
  local _, megabytes = run("memory_batch", size)
  print(("%-8s backlog of %6d-byte records  %.1f MB private (limit %d)"):format(
    arg[-1], size, megabytes, MEMORY_LIMIT_MB))
  is_within_limit = is_within_limit and megabytes < MEMORY_LIMIT_MB
end
compare("empty", 200)
compare("file", 200)
store:close()
os.execute(("rm -rf '%s'"):format(directory))
os.exit(is_within_limit and 0 or 1)
