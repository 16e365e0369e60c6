-- What one change of a view's input costs, in this tree and in the last release. Each figure is
-- the median of rounds in which the two alternate. PATTERN selects rows by name.
--     lua bench/applications/live.lua DIRECTORY ROUNDS PATTERN COMMIT CFLAGS
local median = require "median"

local directory, rounds, only, lua = arg[1], assert(tonumber(arg[2])), arg[3], arg[-1]

local PROGRAM = [[eval "$(sh tools/setup/env.sh '%s' '%s')"; export SEDIMENT_LUA='%s'
%s "$SEDIMENT_LUA" bench/applications/live_program.lua '%s' %s]]
local STRACE = "strace -f -e trace=fsync,fdatasync,msync,open,openat -o '%s/trace'"

local function output_of(command)
  local pipe = assert(io.popen(command))
  local line = pipe:read("*a"):match "([^\n]+)\n$"
  assert(pipe:close() and line, "this command has failed: " .. command)
  return line
end

local function run(tree, figure, wrapper)
  os.execute(("rm -rf '%s'; mkdir -p '%s'"):format(directory, directory))
  return tonumber(output_of(PROGRAM:format(lua, tree, lua, wrapper or "", directory, figure)))
end

local function count_syncs(tree, figure)
  local changes = run(tree, figure, STRACE:format(directory))
  local file = assert(io.open(directory .. "/trace"))
  local _, syncs = file:read("*a"):match('/BEGIN"(.*)/END"'):gsub("sync%(", "")
  file:close()
  return syncs / changes
end

local ROWS = {
  { name = "live_delay", unit = "ms until the third view", figure = "delay", times_release = 2 },
  { name = "live_syncs", unit = "for a put and wait", figure = "waits", limit = 2.2,
    measure = count_syncs },
  { name = "live_bytes", unit = "of commits with 20 views", figure = "bytes", limit = 6000 },
  { name = "live_step", unit = "CPU ms of the longest run(0)", figure = "step", limit = 50 },
}

local function report(row, release)
  local measure, ours, theirs = row.measure or run, {}, {}
  for round = 1, rounds do
    ours[round], theirs[round] = measure(".", row.figure), measure(release, row.figure)
  end
  local limit = row.limit or row.times_release * median(theirs)
  print(("%-48s%10.1f%10.1f%17.1f%s"):format(row.name .. ", " .. row.unit, median(ours),
    median(theirs), limit, median(ours) > limit and "  SHORT" or ""))
end

local chosen = {}
for _, row in ipairs(ROWS) do chosen[#chosen + 1] = row.name:find(only) and row or nil end
if not chosen[1] then return end

local release = output_of(("sh tools/release/build-commit.sh %s '%s'"):format(arg[4], arg[5]))
io.stdout:setvbuf "line"
print(("%-48s%10s%10s%17s"):format(lua .. ", live views", "now", "release", "at most"))
for _, row in ipairs(chosen) do report(row, release) end
os.execute(("rm -rf '%s'"):format(directory))
