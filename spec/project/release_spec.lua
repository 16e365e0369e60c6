local disk = require "disk"
local releases = require "releases"
local scripts = require "scripts"

describe("a release", function()
  it("has its date and commit in the changelog", function()
    local section = "\n## ([%d.]+)\n\nReleased on %d+%-%d%d%-%d%d, commit (%x+)%."
    local commits = {}
    for version, commit in disk.read("CHANGELOG.md"):gmatch(section) do
      commits[version] = commit
    end
    assert.is_string(commits["0.1.0"])
    assert.same(releases.COMMITS, commits)
  end)

  it("runs every test and benchmark target", function()
    -- .ci/run has the first three, and the others test nothing.
    local EXEMPT = " test test-full tidy test-list format fuzz-seeds release-check "
    local rules = scripts.shell "cat spec/suites.mk spec/fuzz/fuzz.mk bench/bench.mk"
    local left = {}
    for target, rule in rules:gsub("\n\t", " "):gmatch "\n([%w-]+):([^\n]*  ## [^\n]*)" do
      left[target] = not EXEMPT:find(" " .. target .. " ", 1, true) and rule or nil
    end
    assert.is_string(left.aarch64)

    local function run(target)
      local rule = left[target]
      if not rule then return end
      left[target] = nil
      for needed in rule:match("^[^#]*"):gmatch "%S+" do run(needed) end
      for called in rule:gmatch "%$%(MAKE%) ([%w-]+)" do run(called) end
    end
    local script = disk.read "tools/release/check-release.sh"
    for target in script:gmatch "%srun (%S+)" do run(target) end
    assert.same({}, left)
  end)
end)
