-- The ratios of CPU time that a release must keep, between features and between sizes. Each figure
-- is the median of five rounds, in which the two sides alternate.
--     lua bench/ratios/init.lua [PATTERN [ROUNDS]]
local median = require "median"

local lua, only, has_jit = arg[-1], arg[1] or "", rawget(_G, "jit") ~= nil

local ROUNDS, DIRECTORY = tonumber(arg[2]) or 5, "build/bench/data/ratios"

---@type { [1]: string, [2]: string, [3]: string, [4]: number }[] label, workload, baseline, limit
local ROWS = {
  { "dict get with exptime, against a table's get", "dict_get", "get", 2 },
  { "dict set with exptime, against a table's put", "dict_set", "put", 2 },
  { "dict incr with exptime, against a table's incr", "dict_incr", "incr", 2 },
  { "put with ttl, against without", "put_ttl", "put", 1.3 },
  { "incr with ttl, against without", "incr_ttl", "incr", 1.3 },
  { "incr, 100 partitions against 1", "incr 100", "incr 1", 3 },
  { "transaction, 100 partitions against 1", "transaction 100", "transaction 1", 3 },
  { "roll, 10,000 segments against 1,000", "roll 10000", "roll 1000", 2 },
}

local function remove_stores() os.execute(("rm -rf %s*"):format(DIRECTORY)) end

---@param workload string
---@return number
local function measure(workload)
  if not workload:find "^roll" then remove_stores() end -- Those take long to create.
  local command = "eval \"$(sh tools/setup/env.sh %s)\"; %s bench/ratios/workloads.lua %s %s"
  local directory = DIRECTORY .. workload:gsub("%W", "")
  local pipe = assert(io.popen(command:format(lua, lua, directory, workload)))
  local figure = tonumber(pipe:read "*a")
  pipe:close()
  return assert(figure, workload .. " has failed")
end

local function verdict(figure, limit) return figure > limit and "  SHORT" or "" end

print(("%-48s%12s%12s%8s%9s"):format(lua .. ", CPU time", "us", "against", "ratio", "at most"))
for _, row in ipairs(ROWS) do
  -- A dict is for nginx, whose Lua is LuaJIT.
  if row[1]:find(only) and (has_jit or not row[1]:find "^dict") then
    local ours, theirs, ratios = {}, {}, {}
    remove_stores()
    for round = 1, ROUNDS do
      ours[round], theirs[round] = measure(row[2]), measure(row[3])
      ratios[round] = ours[round] / theirs[round]
    end
    local ratio = median(ratios)
    print(("%-48s%12.2f%12.2f%8.2f%9.2f%s")
      :format(row[1], median(ours), median(theirs), ratio, row[4], verdict(ratio, row[4])))
  end
end
if ("require"):find(only) then
  local kb = measure "heap"
  print(("%-48s%12.0f%29d%s"):format("kB of Lua heap after require", kb, 500, verdict(kb, 500)))
end
remove_stores()
