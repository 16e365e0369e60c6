-- Runs the programs of the last release's manual and examples on this tree; see README.md.
local Tree = require "released.tree"
local checks = require "released.checks"
local differences = require "released.differences"
local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"
local sediment = require "sediment"
local verdict = require "released.verdict"

local STILL_DIFFERS = "This program still differs after its edits in differences.lua:\n    [%q]\n%s"

-- A case of the release's specs, which reports the code that their programs load.
local PROBE = [[
local scripts = require "scripts"
it("probe", function()
  local command = scripts.sediment(".", "--version"):match "%d+%.%d+%.%d+"
  require("disk").write("probe.lua", [=[
    io.write(require("sediment")._VERSION:match "%d+%.%d+%.%d+", " ")
    io.write(package.searchpath("sediment", package.path), " ")
    io.write(package.searchpath("sediment.core", package.cpath))
  ]=])
  pending(command .. " " .. scripts.run(".", "probe.lua"))
end)
]]

local function assert_none(problems)
  if problems[1] then error(table.concat(problems, "\n\n"), 0) end
end

-- Runs a case again after the edits that its difference declares, and returns its failures.
local function check_edits(spec, case_name)
  local program = verdict.program(spec, case_name)
  local tree = Tree.new()
  local has_run, outcomes = pcall(function()
    for _, edit in ipairs(differences[program].edits) do tree:edit(edit) end
    return tree:run { spec = spec, only = { "^" .. case_name:gsub("%p", "%%%0") .. "$" } }
  end)
  tree:remove()
  assert(has_run, outcomes)

  local problems = {}
  for _, outcome in ipairs(outcomes) do
    if outcome.status == "failed" then
      table.insert(problems, STILL_DIFFERS:format(program, outcome.message))
    end
  end
  return problems
end

describe("each declared difference", function()
  it("has an entry under Upgrading in the changelog", function()
    assert_none(verdict.check_entries(manual.read "CHANGELOG.md", differences))
  end)

  it("belongs to a spec that the suite runs", function()
    local is_run = {}
    for _, check in ipairs(checks) do is_run[check.spec] = true end
    for program in pairs(differences) do assert.is_true(is_run[program:match "^[^:]*"], program) end
  end)
end)

describe("the last release's programs", function()
  if not Tree.is_available() then
    return it("run", function() pending "needs the git history" end)
  end

  local tree
  lazy_setup(function() tree = Tree.new() end)
  lazy_teardown(function() tree:remove() end)

  it("load this tree's library and command", function()
    disk.write(tree.root .. "/spec/probe_spec.lua", PROBE)
    local report = tree:run({ spec = "probe_spec" })[1].message
    local command, library, lua_file, module = report:match "(%S+) (%S+) (%S+) (%S+)$"
    local version = sediment._VERSION:match "%d+%.%d+%.%d+"
    assert.same({ version, version }, { command, library }, report)
    assert.equal(tree.root .. "/lua/sediment/init.lua", lua_file)
    assert.equal(disk.read(package.searchpath("sediment.core", package.cpath)), disk.read(module))
    assert.equal("", scripts.shell("diff -r lua " .. scripts.quote(tree.root .. "/lua") .. " 2>&1"))
  end)

  for _, check in ipairs(checks) do
    local is_repeat = check.is_hosted and rawget(_G, "jit")
    if not is_repeat then
      it("in " .. check.spec .. " differ only as declared", function()
        local outcomes = tree:run(check)
        assert_none(verdict.check_outcomes(check.spec, outcomes, differences))

        local skip_reason
        for _, outcome in ipairs(outcomes) do
          local difference = differences[verdict.program(check.spec, outcome.name)]
          if outcome.status == "skipped" then
            skip_reason = outcome.name .. ": " .. outcome.message
          elseif difference and difference.edits then
            assert_none(check_edits(check.spec, outcome.name))
          end
        end
        if skip_reason then pending(skip_reason) end
      end)
    end
  end
end)
