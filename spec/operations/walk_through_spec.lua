local manual = require "manual"
local scripts = require "scripts"
local support = require "support"

-- Masks what depends on the day or the machine. The rates are all dated at midnight.
local function steady(output)
  output = output:gsub("[%d.]+ %aB is free", "SIZE is free")
  output = output:gsub("%s+", " "):gsub("%(in %w+%)", "(in TIME)"):gsub("[%d.]+ %aB", function(size)
    if not size:find "^39" then return "SIZE" end
  end)
  return (
    output:gsub("[%d-]+T[%d:.]+Z", function(time) return not time:find "T00:00:00" and "TIME" end)
  )
end

describe("docs/operations.md", function()
  after_each(support.cleanup)

  it("has a walk-through that prints what it shows", function()
    local setup = 'PATH=$PWD/bin:$PATH; ln -s "$PWD/examples" %s && cd %s || exit'
    local directory, shown = scripts.quote(support.foreign()), ""
    local script = { setup:format(directory, directory) }
    for _, block in ipairs(manual.blocks("docs/operations.md", "console")) do
      shown = shown .. block.code
    end
    for command in ("\n" .. shown):gmatch "\n%$ ([^\n]+)" do
      script[#script + 1] = "printf '$ %s\\n' " .. scripts.quote(command)
      -- On a slow machine, stderr also has progress lines.
      script[#script + 1] = "{ " .. command .. "; } 2> err || echo failed; grep -v ' s)$' err"
    end
    assert.is_true(#script > 40)
    assert.equal(steady(shown), steady(scripts.shell(table.concat(script, "\n"))))
  end)
end)
