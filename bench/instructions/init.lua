-- Counts the instructions of ordinary calls in this tree and in an earlier one, on both Luas. Exits
-- with 1 if a count on Lua 5.4 has grown beyond the limit. bench/README.md describes the method.
--     lua5.4 bench/instructions/init.lua LUA54 LUAJIT OLD_TREE OLD_NAME [PATTERN]
package.path = "bench/?.lua;bench/?/init.lua;" .. package.path

local callgrind = require "instructions.callgrind"
local report = require "instructions.report"
local rows = require "instructions.rows"

local old_tree, old_name, only = arg[3], arg[4], arg[5] or ""

-- LuaJIT's counts depend on which traces it compiles, and vary too much for a limit.
local INTERPRETERS = {
  { name = "lua5.4", command = arg[1], is_limited = true },
  { name = "luajit", command = arg[2], is_limited = false },
}

local function version_number(text)
  local major, minor, patch = text:match "(%d+)%.(%d+)%.(%d+)"
  return major * 1e6 + minor * 1e3 + patch
end

local function version_of(tree)
  local header = assert(io.open(tree .. "/csrc/sediment.h"))
  local version = header:read("*a"):match '#define SDM_VERSION "(.-)"'
  header:close()
  return version_number(version)
end

local old_version = version_of(old_tree)

local function has_old_count(row)
  local is_new = row.since and version_number(row.since) > old_version
  return not (row.is_floor or is_new)
end

local numbers, counts = {}, {}
for number, row in ipairs(rows) do numbers[row.name] = number end

local TREES = { new = ".", old = old_tree }

---@param side "new"|"old"
local function count(interpreter, row_name, side)
  local name = ("%s-%s.%s"):format(interpreter.name, row_name:gsub("%W+", "-"), side)
  counts[name] = counts[name] or callgrind.count {
    lua = interpreter.command,
    tree = TREES[side],
    number = assert(numbers[row_name], row_name),
    name = name,
  }
  return counts[name]
end

---@return bench.Result
local function measure(interpreter, row)
  local result = { row = row, is_limited = interpreter.is_limited }
  result.count = count(interpreter, row.name, "new")
  if has_old_count(row) then result.old_count = count(interpreter, row.name, "old") end
  if row.beside then result.beside_count = count(interpreter, row.beside, "new") end
  return result
end

local chosen = {}
for _, row in ipairs(rows) do
  if row.name:find(only) then chosen[#chosen + 1] = row end
end
if #chosen == 0 then
  io.stderr:write(("no row matches the Lua pattern %q\n"):format(only))
  os.exit(2)
end

io.stdout:setvbuf "line"
local grown = {}
for _, interpreter in ipairs(INTERPRETERS) do
  print(report.heading(interpreter.name, old_name))
  for _, row in ipairs(chosen) do
    local result = measure(interpreter, row)
    print(report.line(result))
    if report.has_grown(result) then grown[#grown + 1] = row.name end
  end
  print()
end
callgrind.remove_stores()

local LIMIT = ("by more than %d%% on Lua 5.4 since %s"):format(report.LIMIT_PERCENT, old_name)
if #grown > 0 then
  print(("Grown %s: %s"):format(LIMIT, table.concat(grown, "; ")))
  print(("Compare their profiles in %s with callgrind_annotate."):format(callgrind.PROFILES))
  os.exit(1)
end
print(("No count has grown %s."):format(LIMIT))
