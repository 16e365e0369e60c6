-- A series of random exports, with kills in between. The table and a view then equal the last file.
local Random = require "lifecycle.random"
local of = require "commands"
local scripts = require "scripts"
local support = require "support"

local SEEDS, EXPORTS, KEYS = tonumber(os.getenv "SEEDS" or "4"), 6, 120

-- The command, which kills itself before the write that its first argument numbers.
local KILLED = [[
local core, left = require "sediment.core", tonumber(table.remove(arg, 1))
local write_rows = core.write_rows
require("sediment.command.load.writer").ROWS_PER_STEP = 1
function core.write_rows(...)
  left = left - 1
  if left == 0 then io.popen "kill -KILL $PPID":close() end
  return write_rows(...)
end
os.exit(require "sediment.command"(arg), true)]]

local VIEW = [[return { group = "g", format = "json", views = {
  totals = { from = "t", sum = function(row, view) view:emit(row.team, row.n) end } } }]]

-- It deletes at most five rows, which the default limit allows.
local function mutate(r, rows)
  for _ = 1, r:int(0, 5) do rows["k" .. r:int(1, KEYS)] = nil end
  for _ = 1, r:int(1, 25) do
    rows["k" .. r:int(1, KEYS)] = { team = r:pick { "a", "b", "c" }, n = r:int(0, 99) }
  end
end

local function export(r, rows)
  local is_csv, lines = r:chance(0.5), {}
  local format = is_csv and "%s,%s,%d" or '{"id":"%s","team":"%s","n":%d}'
  for n = 1, KEYS do
    local row = rows["k" .. n]
    local line = row and format:format("k" .. n, row.team, row.n)
    if line then table.insert(lines, r:int(1, #lines + 1), line) end
  end
  if is_csv then table.insert(lines, 1, "id,team,n") end
  local name, line_end = is_csv and "f.csv" or "f.jsonl", r:pick { "\n", "\r\n" }
  of.write(table.concat(lines, line_end) .. line_end, name)
  return { "load", "t", name, "--store=store", "--key=id", is_csv and "--numbers=n" or nil }
end

local function contents(store, name, convert)
  local all, state = {}, assert(store:table(name, { format = "json" }))
  for key, value in state:pairs() do all[key] = convert(value) end
  state:close()
  return all
end

local function totals_of(rows)
  local totals = {}
  for _, row in pairs(rows) do totals[row.team] = (totals[row.team] or 0) + row.n end
  return totals
end

describe("a series of loads", function()
  local unpack = rawget(table, "unpack") or rawget(_G, "unpack")
  after_each(support.cleanup)

  for seed = 1, SEEDS do
    it("leaves the table and its view equal to the last file, seed " .. seed, function()
      support.now = os.time() * 1000
      local r, directory, store = Random.new(seed), of.begin()
      local rows, kills = {}, 0
      of.write(KILLED, "killed.lua")
      of.write(VIEW)
      for n = 1, 40 do rows["k" .. 3 * n] = { team = "a", n = n } end
      for round = 1, EXPORTS do
        mutate(r, rows)
        local words = export(r, rows)
        for _ = 1, r:int(round == 1 and 1 or 0, 2) do
          local write = tostring(r:int(1, 12))
          local _, status = scripts.run(directory, "killed.lua", write, unpack(words))
          if status ~= 0 then kills = kills + 1 end
          assert(status == 0 or status == 137, status)
          if r:chance(0.3) then support.succeeded(of.run "-q") end
        end
        support.succeeded(scripts.sediment(directory, unpack(words)))
        support.succeeded(of.run "-q")
        assert.same(rows, contents(store, "t", function(v) return { team = v.team, n = v.n } end))
        assert.same(totals_of(rows), contents(store, "totals", function(v) return v.sum end))
        local topic = assert(store:topic "t")
        if r:chance(0.3) then assert(topic:alter { partitions = topic:partitions() + 1 }) end
        if r:chance(0.3) then assert(topic:roll "all" and topic:compact { force = true }) end
      end
      assert.is_true(kills > 0)
    end)
  end
end)
