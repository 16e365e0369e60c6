-- sediment run --standby runs the text that its files have when it takes over.
local commands = require "commands"
local standbys = require "standbys"
local support = require "support"

local SCRIPT = [[
  io.stdout:setvbuf "line"
  local words = require "words"
  return { group = "%s", topics = { "t" }, tables = {},
    on_record = function(r) print(r.value .. ": %s script, " .. words.age .. " module") end }]]

describe("a standby that takes over", function()
  local directory, store, input, first, second

  local function start(...) return standbys.start(directory, "--store=store", ...) end

  local function start_both(...)
    first = start(...)
    first:await "^1:"
    second = start "--standby"
    second:await "standing by"
  end

  local function take_over()
    first:stop()
    assert(input:put("b", "2"))
    return second:await("^2:"):match "2: ([^\n]*)"
  end

  before_each(function()
    directory, store = commands.begin()
    input = assert(store:kv "t")
    assert(input:put("a", "1"))
    commands.write(SCRIPT:format("s", "old"))
    commands.write('return { age = require "age" }', "words.lua")
    commands.write('return "old"', "age.lua")
  end)
  after_each(function()
    standbys.kill_all()
    support.cleanup()
  end)

  for other, flag in pairs { ["a copy"] = "--standby", ["a plain run"] = "--follow" } do
    it("from " .. other .. " runs the edited script", function()
      start_both(flag)
      commands.write(SCRIPT:format("s", "new"), "new.lua")
      assert(os.rename(directory .. "/new.lua", directory .. "/s.lua"))
      assert.equal("new script, old module", take_over())
    end)
  end

  it("runs an edited module", function()
    start_both "--standby"
    commands.write('return "new"', "age.lua")
    assert.equal("old script, new module", take_over())
  end)

  it("runs no module twice in one Lua state", function()
    local once = 'assert(not IS_LOADED) IS_LOADED = true return "%s"'
    commands.write(once:format "old", "age.lua")
    start_both "--standby"
    commands.write(once:format "new", "age.lua")
    assert.equal("old script, new module", take_over())
  end)

  it("moves to the script's new group, and locks that one", function()
    start_both "--standby"
    commands.write(SCRIPT:format("other", "new"))
    assert.equal("new script, old module", take_over())
    assert.matches("another copy runs the job", start("--standby"):await ".")
    second:stop()
    assert.same({ 1, 2 }, { commands.committed "s", commands.committed "other" })
  end)

  it("keeps its text, with a warning, if the script no longer compiles", function()
    start_both "--standby"
    commands.write "return {"
    first:stop()
    assert.matches("warning: s.lua:1:", second:await "the text that was loaded")
    assert(input:put("b", "2"))
    second:await "^2: old script"
  end)

  it("keeps the text of a script whose file is gone", function()
    start_both "--standby"
    assert(os.remove(directory .. "/s.lua"))
    assert.equal("old script, old module", take_over())
  end)
end)
