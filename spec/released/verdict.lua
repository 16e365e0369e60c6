-- Compares the outcomes of the last release's specs with the declared differences.
local verdict = {}

local UNDECLARED = [[
A program of the last release behaves differently:
    [%q]
If users gain from that, add an entry under "### Upgrading" in CHANGELOG.md, and declare the
difference in spec/released/differences.lua. Otherwise repair the library.
%s]]
local OBSOLETE = [[
This program no longer differs, or its case does not exist:
    [%q]
Remove it from spec/released/differences.lua, and check its entry in CHANGELOG.md.]]
local UNLISTED = [[
spec/released/differences.lua names the entry "%s" for
    [%q]
but "### Upgrading" in the first section of CHANGELOG.md has no entry with that bold title.]]

--- Returns the name under which differences.lua declares a case.
function verdict.program(spec, case_name) return spec .. ": " .. case_name end

--- Returns the problems with the outcomes of one spec, as a list of messages.
function verdict.check_outcomes(spec, outcomes, differences)
  local problems, may_differ = {}, {}
  for _, outcome in ipairs(outcomes) do
    local program = verdict.program(spec, outcome.name)
    if outcome.status ~= "passed" then may_differ[program] = true end
    if outcome.status == "failed" and not differences[program] then
      table.insert(problems, UNDECLARED:format(program, outcome.message))
    end
  end
  for program in pairs(differences) do
    local is_of_spec = program:match "^[^:]*" == spec
    if is_of_spec and not may_differ[program] then
      table.insert(problems, OBSOLETE:format(program))
    end
  end
  return problems
end

-- Returns the set of the bold titles in the first section, without their closing punctuation.
local function upgrade_titles(changelog)
  local section = (changelog .. "\n## "):match "\n## (.-)\n## "
  local entries = (section .. "\n### "):match "\n### Upgrading\n(.-)\n### " or ""
  local titles = {}
  for title in ("\n" .. entries):gmatch "\n%* %*%*(.-)[.:]?%*%*" do
    titles[title:gsub("%s+", " ")] = true
  end
  return titles
end

--- Returns a message for each difference whose entry the changelog lacks.
function verdict.check_entries(changelog, differences)
  local problems, titles = {}, upgrade_titles(changelog)
  for program, difference in pairs(differences) do
    if not titles[difference.entry] then
      table.insert(problems, UNLISTED:format(tostring(difference.entry), program))
    end
  end
  return problems
end

return verdict
