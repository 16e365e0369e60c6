-- Whole applications beside the same programs on LMDB or SQLite. Each figure is the median of
-- rounds in which the two sides alternate. PATTERN selects rows by name.
--     lua bench/applications/init.lua DIRECTORY ROUNDS [PATTERN]
local median = require "median"
local programs = require "applications.programs"
local upkeep = require "applications.upkeep"
local view_builds = require "applications.view_builds"
local views = require "applications.views"

local directory, rounds, only = arg[1], assert(tonumber(arg[2])), arg[3] or ""
local has_jit = rawget(_G, "jit") ~= nil

--- Prepares an empty directory. Returns a function that runs one round and returns the seconds of
--- both sides with any other figures as text, and optionally one that checks the results and cleans
--- up.
---@alias bench.application fun(directory: string): function, function?

---@type { [1]: string, [2]: string, [3]: bench.application, [4]: number, [string]: any }[]
local ROWS = { -- name, baseline, application, limit, and LuaJIT's limit if it differs
  { "session", "LMDB with lua-cjson", require "applications.sessions", 1.3 },
  { "totals", "SQLite", programs.totals, 2.5, jit = 1.8 },
  { "two_million", "SQLite", programs.two_million, 2, shows_usage = true },
  { "latest", "SQLite", programs.latest, 1.6, jit = 1.5 },
  { "window_count", "SQLite", programs.window_count, 3.2, jit = 1.5 },
  { "window_table", "SQLite", programs.window_table, 3.5, jit = 2 },
  { "csv", "sqlite3's .import", programs.csv, 3 },
  { "ordered_build", "a build without order", upkeep.ordered_build, 2 },
  { "expiry", "elapsed time", upkeep.expiry, 0.01 },
}

local function add_view(name, case) ROWS[#ROWS + 1] = { name, "SQLite", view_builds(case), 2 } end

for _, kind in ipairs { "map", "join", "sum", "index", "collect" } do
  add_view("view_build_" .. kind, { kind = kind, rows = 100000 })
  add_view("view_edit_" .. kind, { kind = kind, rows = 100000, is_edit = true })
  add_view("view_fields_" .. kind, { kind = kind, rows = 50000, is_large = true })
end

for _, keys in ipairs { 10000, 100000 } do
  for _, row in ipairs {
    { "view_sum", views.changes("sum", keys), 2.9, 1.3 },
    { "view_join", views.changes("join", keys), 4.3, 2 },
  } do
    local name = row[1] .. "_" .. keys
    ROWS[#ROWS + 1] = { name, "SQLite", row[2], row[3], jit = row[4] }
  end
end

---@param application bench.application
---@return number our_ms, number their_ms, number ratio, string? usage of the last round
local function measure(application)
  os.execute(("rm -rf %s; mkdir -p %s"):format(directory, directory))
  local run_round, finish = application(directory)
  local ours, theirs, ratios, usage = {}, {}, {}, nil
  for round = 1, rounds do
    ours[round], theirs[round], usage = run_round()
    ratios[round] = ours[round] / theirs[round]
  end
  if finish then finish() end
  os.execute("rm -rf " .. directory)
  return median(ours) * 1000, median(theirs) * 1000, median(ratios), usage
end

local chosen = {}
for _, row in ipairs(ROWS) do chosen[#chosen + 1] = row[1]:find(only) and row or nil end
if not chosen[1] then return end

io.stdout:setvbuf "line"
print(("%-48s%10s%10s%8s%9s"):format(arg[-1] .. ", CPU time", "ms", "against", "ratio", "at most"))
for _, row in ipairs(chosen) do
  local ours, theirs, ratio, usage = measure(row[3])
  local limit = has_jit and row.jit or row[4]
  print(("%-48s%10.0f%10.0f%8.3f%9.2f%s"):format(row[1] .. ", against " .. row[2], ours, theirs,
    ratio, limit, ratio > limit and "  SHORT" or ""))
  if row.shows_usage then print("  " .. usage) end
end
