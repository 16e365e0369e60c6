-- Checks the links and the layout of every Markdown page.
local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"

local function anchors(page)
  local set = {}
  for heading in ("\n" .. manual.prose(page)):gmatch "\n#+ ([^\n]+)" do
    set[heading:lower():gsub("[^%w _-]", ""):gsub(" ", "-")] = true
  end
  return set
end

describe("the manual", function()
  it("has no broken links", function()
    local broken = {}
    for _, page in ipairs(manual.pages()) do
      for file, anchor in manual.prose(page):gmatch "%]%(([^:#)]*)#?([^:)]*)%)" do
        local target = file == "" and page or (page:match ".*/" or "") .. file
        local exists = disk.exists(target)
        local is_empty = file == "" and anchor == ""
        if is_empty or not exists or anchor ~= "" and not anchors(target)[anchor] then
          broken[#broken + 1] = page .. ": " .. file .. "#" .. anchor
        end
      end
    end
    assert.same({}, broken)
  end)

  it("has every page that the code mentions", function()
    local paths = scripts.shell "grep -rhoE 'docs/[a-z/-]+\\.md' bin csrc examples lua | sort -u"
    for path in paths:gmatch "[^\n]+" do assert.is_true(disk.exists(path), path) end
  end)

  it("names only files that exist in ARCHITECTURE.md and CONTRIBUTING.md", function()
    local missing = {}
    for _, page in ipairs { "ARCHITECTURE.md", "CONTRIBUTING.md" } do
      for code in manual.prose(page):gmatch "`([^`]+)`" do
        local path = code:match "^[a-z_]+/[a-z_/]*%.[a-z]+$" or code:match "^[a-z_/]+/$"
        if path and not (disk.exists(path) or disk.exists("lua/sediment/" .. path)) then
          missing[#missing + 1] = page .. ": " .. path
        end
      end
    end
    assert.same({}, missing)
  end)

  it("lists every page in its index", function()
    local index = manual.read "docs/index.md"
    local introduction = index:match "^(.-)\n## " -- The site's navigation has its links too.
    for _, name in ipairs(disk.list("docs", ".md")) do
      local link = "(" .. name .. ")"
      local is_listed = index:find(link .. " |", 1, true) or introduction:find(link, 1, true)
      assert.truthy(name == "index.md" or is_listed, name)
    end
  end)

  it("lists every page of the Lua API in its index", function()
    for _, name in ipairs(disk.list("docs/api", ".md")) do
      assert.truthy(manual.read("docs/api.md"):find("(api/" .. name .. ") |", 1, true), name)
    end
  end)

  it("names old releases only in the changelog, upgrading.md and the FORMAT.md files", function()
    local number = "(^|[^0-9.])0\\.[0-9]+\\.0([^0-9.]|\\.[^0-9]|\\.?$)"
    local function find(pattern, where)
      local grep = "grep -rniIE '%s' %s --exclude=CHANGELOG.md --exclude=upgrading.md"
        .. " --exclude=FORMAT.md --exclude-dir=data"
      return scripts.shell(grep:format(pattern, where))
    end
    -- spec/compat/README.md lists the stored fixtures, which are named after their releases.
    local pages = "--include='*.md' --exclude-dir=compat *.md bench csrc lua spec"
    assert.equal("", find(number, pages))
    local any_mention = number .. "|(earlier|older|previous) releases?"
    assert.equal("", find(any_mention, "README.md ARCHITECTURE.md docs examples"))
  end)

  it("wraps prose at 100 columns", function()
    local pages = scripts.shell "ls *.md bench/*.md; find csrc docs lua -name '*.md'"
    for page in pages:gmatch "[^\n]+" do
      for line in manual.prose(page):gmatch "[^\n]+" do
        local columns = #line:gsub("[\128-\191]", "")
        assert.is_true(columns <= 100 or line:sub(1, 1) == "|", page .. ": " .. line)
      end
    end
  end)
end)
