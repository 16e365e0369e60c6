-- The ratios of CPU time that a release must keep: loading, expiry, the dict, many partitions and
-- segments, and the basic operations against release 0.3.0. Each figure is the median of five
-- rounds, in which the two sides alternate.
--     lua bench/ratios/init.lua BUILT_RELEASE [PATTERN]
local lua, release, only = arg[-1], arg[1], arg[2] or ""

local ROUNDS, DIRECTORY = 5, "build/bench/data/ratios"

---@type { [1]: string, [2]: string, [3]: string, [4]: number }[] label, workload, baseline, limit
local ROWS = {
  { "require, against 0.3.0", "require", "@require", 0.3 },
  { "dict get with exptime, against a table's get", "dict_get", "get", 2 },
  { "dict set with exptime, against a table's put", "dict_set", "put", 2 },
  { "dict incr with exptime, against a table's incr", "dict_incr", "incr", 2 },
  { "put with ttl, against without", "put_ttl", "put", 1.3 },
  { "incr with ttl, against without", "incr_ttl", "incr", 1.3 },
  { "incr, 100 partitions against 1", "incr 100", "incr 1", 3 },
  { "transaction, 100 partitions against 1", "transaction 100", "transaction 1", 3 },
  { "roll, 10,000 segments against 1,000", "roll 10000", "roll 1000", 2 },
  { "append, against 0.3.0", "append", "@append", 1.1 },
  { "shared get, against 0.3.0", "get", "@get", 1.1 },
  { "shared put, against 0.3.0", "put", "@put", 1.1 },
  { "compaction, against 0.3.0", "compaction", "@compaction", 1.1 },
}

---@param workload string with "@" in front for the release
---@return number
local function measure(workload)
  local old, name = workload:match "^(@?)(.*)"
  local command = "eval \"$(sh '%s/tools/env.sh' %s)\"; %s bench/ratios/workloads.lua %s %s; "
    .. "rm -rf %s"
  local pipe = assert(io.popen(
    command:format(old == "@" and release or ".", lua, lua, DIRECTORY, name, DIRECTORY)))
  local figure = tonumber(pipe:read "*a")
  pipe:close()
  return assert(figure, workload .. " has failed")
end

local function median(list)
  table.sort(list)
  return list[math.ceil(#list / 2)]
end

local function verdict(figure, limit) return figure > limit and "  SHORT" or "" end

print(("%-48s%10s%10s%8s%9s"):format(lua .. ", CPU time", "us", "against", "ratio", "at most"))
for _, row in ipairs(ROWS) do
  -- A dict is for nginx, whose Lua is LuaJIT.
  if row[1]:find(only) and (rawget(_G, "jit") or not row[1]:find "^dict") then
    local ours, theirs, ratios = {}, {}, {}
    for round = 1, ROUNDS do
      ours[round], theirs[round] = measure(row[2]), measure(row[3])
      ratios[round] = ours[round] / theirs[round]
    end
    local ratio = median(ratios)
    print(("%-48s%10.2f%10.2f%8.2f%9.1f%s")
      :format(row[1], median(ours), median(theirs), ratio, row[4], verdict(ratio, row[4])))
  end
end
if ("require"):find(only) then
  local kb = measure "heap"
  print(("%-48s%10.0f%10.0f%8s%9d%s"):format("kB of Lua heap after require, against 0.3.0", kb,
    measure "@heap", "", 500, verdict(kb, 500)))
end
