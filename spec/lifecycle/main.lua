-- The life-cycle test; see spec/README.md. Run it from the root of the checkout.
package.path = "spec/?.lua;spec/support/?.lua;" .. package.path
local disk = require "disk"
local history = require "lifecycle.history"
local lfs = require "lfs"
local script = require "lifecycle.script"
local system = require "system"

local parser = require "argparse"("spec/lifecycle/main.lua", "Checks random histories.")
parser:option("--seconds", "How long to start new histories.", "60"):convert(tonumber)
parser:option("--seed", "The seed of the first history.", "1"):convert(tonumber)
parser:option("--tree", "The built checkout to test.", ".")
parser:option("--script", "Replay this file instead.")
parser:option("--faults", "Stop after this many different faults.", "1"):convert(tonumber)
parser:option("--without", "Omit this operation, to look past a known fault."):count "*"
local given = parser:parse()

local without = {}
for _, name in ipairs(given.without) do without[name] = true end

local tree = given.tree:find "^/" and given.tree or lfs.currentdir() .. "/" .. given.tree
local options = { tree = tree, counts = {} }
io.stdout:setvbuf "line"

if given.script then
  local fault = history.run(script.parse(disk.read(given.script)), options)
  print(fault and ("step %d: %s"):format(fault.step, fault.message) or "the script passes")
  os.exit(fault and 1 or 0)
end

local function print_counts(counts)
  local row, total = "%-18s %9s %9s %9s %9s", {}
  local function print_row(name, c)
    print(row:format(name, c.answered or 0, c.failed or 0, c.killed or 0, c.skipped or 0))
  end
  print(row:format("calls by step", "answered", "failed", "killed", "skipped"))
  for _, name in ipairs(script.sorted_keys(counts)) do
    if name ~= "events" then
      print_row(name, counts[name])
      for outcome, n in pairs(counts[name]) do total[outcome] = (total[outcome] or 0) + n end
    end
  end
  print_row("total", total)
  for _, name in ipairs(script.sorted_keys(counts.events or {})) do
    print(("%9d %s"):format(counts.events[name], name))
  end
end

local began, seed, passed, failed, reported, seen = system.monotime(), given.seed, 0, 0, 0, {}
repeat
  local steps = history.generate(seed, without)
  local fault = history.run(steps, options)
  if fault then
    failed = failed + 1
    local kind = steps[fault.step].op .. ": " .. fault.kind
    if not seen[kind] then
      seen[kind], reported = true, reported + 1
      print(("# shrinking seed %d: %s"):format(seed, fault.message:match "[^\n]*")) -- It is slow.
      print(history.report(seed, history.shrink(steps, fault, options)))
    end
  else
    passed = passed + 1
  end
  seed = seed + 1
until reported >= given.faults or system.monotime() - began >= given.seconds

print_counts(options.counts)
print(("lifecycle: seeds %d to %d: %d passed, %d failed"):format(
  given.seed, seed - 1, passed, failed))
os.exit(failed == 0 and 0 or 1)
