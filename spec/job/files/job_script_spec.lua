-- Scripts that sediment.job_script has checked, and their files.
local disk = require "disk"
local fixture = require "job.files.fixture"
local sediment = require "sediment"
local support = require "support"

local EXPORT, exported = fixture.EXPORT, fixture.exported
local start, write = fixture.start, fixture.write

describe("a script file that sediment.job_script has checked", function()
  local directory

  before_each(function()
    fixture.begin()
    directory = fixture.directory
  end)
  after_each(fixture.cleanup)

  it("runs the checked text", function()
    local script = assert(sediment.job_script(write("local out = io.open(PATH, 'a')", EXPORT)))
    disk.write(directory .. "s.lua", "a syntax error")
    assert(start(script):wait())
    assert.equal("123", exported())
  end)

  it("has a file flushed that the check has opened", function()
    local path = write("OUT = OUT or io.open(PATH, 'a') local out = OUT", EXPORT)
    assert(start(assert(sediment.job_script(path))):wait())
    assert.equal("123", exported())
  end)

  it("leaves no empty file that the check has created", function()
    disk.write(directory .. "out.old", "")
    local opening = "local out, old = io.open(PATH, 'a'), io.open(PATH .. '.old', 'a')"
    local script = assert(sediment.job_script(write(opening, EXPORT)))
    assert.is_nil((io.open(directory .. "out")))
    assert.equal("", disk.read(directory .. "out.old"))
    assert(start(script):wait())
    assert.equal("123", exported())
  end)

  it("has the files of two jobs flushed", function()
    local lazily = [[on_record = function(r)
      out = out or io.open(PATH, 'a') out:write(r.value) end]]
    local script = assert(sediment.job_script(write("local out", lazily)))
    local first = start(script)
    rawset(_G, "GROUP", "other")
    local second = start(script)
    assert(first:wait())
    assert.equal("123", exported())
    assert(second:wait())
    assert.equal("123123", exported())
  end)

  it("is rejected if it does not load, or has a wrong field", function()
    local function failure(path)
      return table.concat({ select(2, sediment.job_script(path)) }, "|")
    end
    assert.matches("|io$", failure(directory .. "missing.lua"))
    assert.matches("s.lua:2: .*|script$", failure(write("a typo", EXPORT)))
    assert.matches("s.lua:2: no|script$", failure(write("error 'no'", EXPORT)))
    assert.matches("unknown field 'on_recrod'.*|script$", failure(write("", "on_recrod = print")))
    for pattern, fields in pairs {
      ["tables: x: .*'fromat'"] = "tables = { x = { fromat = 'json' } }",
      ["windows: w: .*'size'"] = "windows = { w = { size = 1 } }",
      ["a b"] = "dead_letter = 'a b'",
    } do
      assert.matches(pattern .. ".*|script$", failure(write("", fields .. ", " .. EXPORT)))
    end
    assert.matches("group: a name.*|script$", failure(write("GROUP = ''", EXPORT)))
    assert.matches("#1 to 'job_script'", support.raised(sediment.job_script, {}))
  end)
end)
