-- Rebuilds a cache from a changelog, beside the same state from SQLite, LMDB and a broker. Each
-- figure is the median of rounds in which the sides alternate. bench/cache/run prepares the paths.
--     lua init.lua KEYS ROUNDS [SERVERS]
local changelog = require "cache.changelog"
local median = require "median"
local sediment = require "sediment"
local sides = require "cache.sides"
local sqlite = require "sqlite_module"

local keys, rounds, servers = assert(tonumber(arg[1])), assert(tonumber(arg[2])), arg[3]
local MEASURE = arg[0]:gsub("init%.lua$", "measure.lua")

local function write_changelogs()
  local store = assert(sediment.open("store", { background = false }))
  local topic = assert(store:topic("users", { cleanup_policy = "compact" }))
  local file = assert(io.open("changelog.tsv", "w"))
  sqlite.open "changelog.db"
  sqlite.exec "PRAGMA page_size = 16384; CREATE TABLE changes (k, v); BEGIN"
  local insert = sqlite.prepare "INSERT INTO changes VALUES (?1, nullif(?2, ''))"
  changelog.generate(keys, function(key, value)
    assert(topic:append(key, value) and file:write(key, "\t", value or "", "\n"))
    insert(key, value or "")
  end)
  sqlite.exec "COMMIT"
  sqlite.close()
  assert(file:close() and assert(store:table("users", { snapshot = true })):close())
  assert(store:close())
end

local function copy_to_broker()
  local cluster = assert(sediment.open("kafka://" .. servers))
  local topic = assert(cluster:topic("users", { cleanup_policy = "compact" }))
  if assert(topic:latest()) > 0 then return assert(cluster:close()) end -- The other Lua's run.
  local batch = {}
  changelog.generate(keys, function(key, value)
    if #batch == 5000 then batch = assert(topic:append_batch(batch)) and {} end
    batch[#batch + 1] = { key = key, value = value }
  end)
  assert(topic:append_batch(batch) and cluster:close())
end

---@return number ready_ms, number all_ms
local function measure(group_number, side_number)
  local before = sides.groups[group_number][side_number].before or ":"
  local command = ("%s; sync; '%s' '%s' %d %d %d %s"):format(before, arg[-1], MEASURE,
    group_number, side_number, keys, servers or "")
  local pipe = assert(io.popen(command))
  local ready_ms, all_ms = pipe:read("*n", "*n")
  pipe:close()
  return assert(ready_ms, "this command has failed: " .. command), all_ms
end

local function report(group_number, group)
  local figures = {}
  for _ = 1, rounds do
    for number, side in ipairs(group) do
      if servers or not side.needs_broker then
        local its = figures[number] or { ready = {}, all = {} }
        local round = #its.ready + 1
        its.ready[round], its.all[round] = measure(group_number, number)
        figures[number] = its
      end
    end
  end
  print(group.title)
  local our_ready, our_all = median(figures[1].ready), median(figures[1].all)
  for number, its in ipairs(figures) do
    local ready, all = median(its.ready), median(its.all)
    print(("  %-32s%10.1f%8.2f%12.0f%8.2f"):format(group[number].name, ready, ready / our_ready,
      all, all / our_all))
  end
end

write_changelogs()
if servers then copy_to_broker() end
io.stdout:setvbuf "line"
local title = ("%s, %d keys, ms"):format(arg[-1], keys)
print(("%-34s%10s%8s%12s%8s"):format(title, "first key", "ratio", "every key", "ratio"))
for number, group in ipairs(sides.groups) do report(number, group) end
