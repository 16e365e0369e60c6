-- Release 0.8.0 has only the general paths for several partitions, headers and numbers, so it is
-- the reference for the short ones.
local disk = require "disk"
local releases = require "releases"
local scripts = require "scripts"
local support = require "support"

local SEEDS = 24
local COMMAND = [[eval "$(sh '%s/tools/env.sh' %s)"; %s spec/compat/table_history.lua '%s' 1 %d]]

local function run(tree)
  local path = support.path()
  local command = COMMAND:format(tree, disk.lua(), disk.lua(), path, SEEDS)
  local status = disk.run(("(%s) > '%s.out' 2>&1"):format(command, path))
  local output = disk.read(path .. ".out")
  assert(status == 0, output:sub(-1000))
  return output
end

describe("random histories of a table with several partitions", function()
  after_each(function() support.cleanup() end)

  it("have the results and records that they have in release 0.8.0", function()
    local tree = releases.build(releases.COMMITS["0.8.0"])
    if not tree then return pending "the git history lacks release 0.8.0" end
    local expected, next_line = run(tree), run(scripts.root):gmatch "[^\n]+"
    assert.truthy(expected:find(("{1=%d,2=put,3=true"):format(SEEDS), 1, true))
    for line in expected:gmatch "[^\n]+" do assert.equal(line, next_line()) end
    assert.is_nil((next_line()))
  end)
end)
