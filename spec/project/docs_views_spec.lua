-- Follows the steps of docs/limits.md that erase a key from views, and searches the store's files.
local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"

local HOST = [[
  local store = assert(require("sediment").open "app")
  local job = assert(store:job "teams.lua")
  job:wait() -- It returns the error of a failing row.
  assert(job:close() and store:close())
]]

describe("the manual's steps to erase a key from views", function()
  local directory
  before_each(function() directory = scripts.directory() end)
  after_each(function() scripts.remove(directory) end)

  local function shell(commands)
    local start = "PATH=$PWD/bin:$PATH; export SEDIMENT_STORE=app; cd %s || exit; exec 2> errors\n"
    return scripts.shell(start:format(scripts.quote(directory)) .. commands)
  end
  local function holders(text)
    return shell(("grep -rla %s app | cut -d / -f 2 | sort -u"):format(text))
  end

  it("leave only its tombstone", function()
    disk.write(directory .. "/teams.lua", manual.blocks("docs/views.md", "lua")[1].code)
    disk.write(directory .. "/host.lua", HOST)
    shell [[sediment put players bo '{"team":"red","points":1}']]
    shell "sediment topics players --set format=json"
    for _, n in ipairs { "5", '"hidden-points"' } do
      shell(([[sediment put players hidden-key '{"team":"hidden-team","points":%s}']]):format(n))
      assert.equal(0, select(2, scripts.run(directory, "host.lua")))
    end
    assert.matches("__sediment_jobs", holders "hidden-key")

    local steps = manual.read("docs/limits.md"):match "\n(    sediment erase players ana\n.-)\n\n"
    local printed = shell("set -e\n" .. steps:gsub(" ana\n", " hidden-key\n") .. "\necho ok")
    assert.matches("'teams'.*'teams.memo'.*ok\n$", printed)
    assert.equal("players-0\n", holders "hidden-key")
    assert.equal("", holders "hidden-team" .. holders "hidden-points")
    assert.equal('red\t{"count":1,"sum":1}\n', shell "sediment dump teams")
  end)
end)
