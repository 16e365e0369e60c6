-- A script whose group comes from its file name does not read its input again after a rename.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local SCRIPT = [[
local out
return { topics = { "t" }, init = function(_, store) out = store:topic "out" end,
  on_record = function(r) assert(out:append(r.key, r.value)) end, %s }]]

describe("a script", function()
  local directory, store
  before_each(function()
    directory, store = commands.begin()
    assert(store:topic("out", {}))
    commands.fill(3)
  end)
  after_each(support.cleanup)

  local function run(name, ...)
    return scripts.sediment(directory, "run", name, "-q", "--store", "store", ...)
  end
  local function counts(expected, ...)
    support.succeeded(run(...))
    assert.equal(expected, store:topic("out"):latest())
  end
  local function shell(line) assert.equal(0, disk.run("cd '" .. directory .. "' && " .. line)) end
  local function begin(fields, ...)
    commands.write(SCRIPT:format(fields or ""))
    counts(3, "s.lua", ...)
  end
  local function stops(name, ...)
    local _, message, status = run(name, ...)
    assert.matches('s%.lua, which is gone.*group = "s"', message)
    assert.same({ 1, 3 }, { status, store:topic("out"):latest() })
  end

  it("stops after a seek and a rename", function()
    begin()
    support.succeeded(
      scripts.sediment(directory, "groups", "s", "--seek", "1", "-t", "t", "--store", "store"))
    shell "mv s.lua new.lua"
    stops "new.lua"
  end)

  it("stops after a rename in a new release behind a symbolic link", function()
    commands.write(SCRIPT:format "")
    shell "mkdir one two && cp s.lua two/new.lua && mv s.lua one && ln -s one current"
    counts(3, "current/s.lua")
    shell "ln -sfn two current"
    stops "current/new.lua"
  end)

  it("stops after such a rename if it is run from that link", function()
    commands.write(SCRIPT:format "")
    shell "mkdir one two && cp s.lua two/new.lua && mv s.lua one && ln -s one current"
    local function run_there(name)
      return scripts.sediment(directory .. "/current", "run", name, "-q", "--store", "../store")
    end
    support.succeeded(run_there "s.lua")
    shell "ln -sfn two current"
    run_there "new.lua"
    assert.equal(3, store:topic("out"):latest())
  end)

  for _, fields in ipairs {
    "", "checkpoint = true", "exactly_once = true", "exactly_once = true, checkpoint = false",
  } do
    it("stops after a rename, with { " .. fields .. " }", function()
      begin(fields)
      shell "mv s.lua new.lua"
      stops "new.lua"
      stops("new.lua", "--keep-state")
      counts(3, "new.lua", "--group=s")
      stops "new.lua"
      counts(6, "new.lua", "--from=earliest")
      counts(6, "new.lua")
    end)
  end

  it("stops after it was edited, moved and renamed, with a run after each", function()
    begin()
    shell "echo >> s.lua"
    counts(3, "s.lua")
    shell "mkdir jobs && mv s.lua jobs"
    counts(3, "jobs/s.lua")
    shell "cp jobs/s.lua copy.lua && mv jobs/s.lua new.lua"
    stops "new.lua"
  end)

  it("is recorded by a run without new records", function()
    begin("exactly_once = true", "--group=s")
    counts(3, "s.lua")
    shell "mv s.lua new.lua"
    stops "new.lua"
  end)

  it("is another job as a copy, also once the original is gone", function()
    begin()
    shell "cp s.lua copy.lua && ln -s s.lua link.lua"
    counts(6, "copy.lua")
    counts(9, "link.lua")
    shell "rm s.lua"
    counts(9, "copy.lua")
  end)

  it("is another job with another text, other arguments or its own group", function()
    begin()
    shell "mv s.lua a.lua && cp a.lua b.lua && cp a.lua c.lua && echo >> a.lua"
    counts(6, "a.lua")
    counts(9, "b.lua", "argument")
    counts(12, "c.lua", "--group=other")
  end)

  it("is another job if the old one had its own group", function()
    begin("", "--group=old")
    shell "mv s.lua new.lua"
    counts(6, "new.lua")
  end)

  it("is another job once the old group is deleted", function()
    begin()
    shell "mv s.lua new.lua"
    assert(store:delete_group "s")
    counts(6, "new.lua")
  end)
end)
