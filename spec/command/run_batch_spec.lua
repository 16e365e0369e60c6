-- sediment run with on_batch: exit statuses, and the failures of files and pipes.
local disk = require "disk"
local of = require "commands"
local scripts = require "scripts"
local support = require "support"

local write, run, committed = of.write, of.run, of.committed

describe("sediment run with on_batch", function()
  local directory, store

  before_each(function()
    directory, store = of.begin()
    of.fill(3)
  end)
  after_each(support.cleanup)

  local function with_body(body)
    write(("return { topics = { 't' }, on_batch = function(records) %s end }"):format(body))
  end

  it("sends its last batch before on_done, and commits", function()
    write [[return { topics = { "t" }, batch = { max = 2 },
      on_batch = function(records) print(#records) end, on_done = function() print "done" end }]]
    assert.equal("2\n1\ndone\n", support.succeeded(run "-q"))
    assert.equal(3, committed())
  end)

  for _, body in ipairs { "error 'down'", "return nil", "return false, 'down'", "return 200" } do
    it("exits with 1 after one call with " .. body, function()
      with_body("print(#records) " .. body)
      local said, complaint, status = run()
      assert.same({ "3\n", 1, 0 }, { said, status, committed() })
      assert.matches("in on_batch, with a batch of 3 that begins at t-0@0", complaint, 1, true)
    end)
  end

  -- Its first two calls do something that fails unnoticed, and the third ends the run.
  local FOLLOWER = [[
    local calls, LARGE = 0, ("x"):rep(200000)
    return { topics = { "t" }, on_batch = function(records)
      calls = calls + 1
      if calls < 3 then %s return end
      print(calls, #records)
      os.execute "kill -TERM $PPID"
    end }]]

  local ignoring = {
    ["a write"] = "local f = io.open('/dev/full', 'w') f:write(LARGE) f:close()",
    ["a flush"] = "io.open('/dev/full', 'w'):write 'x'",
    ["a close"] = "local f = io.open('/dev/full', 'w') f:write 'x' io.close(f)",
    ["a line"] = "local f = io.open('/dev/full', 'w') f:setvbuf 'line' f:write('x', '\\n')",
    ["a closed pipe"] = "local f = io.popen('true', 'w') f:write(LARGE) f:close()",
    ["a command"] = "io.popen('exit 3', 'w'):close()",
    ["a closed variable"] = _VERSION >= "Lua 5.4" and "local f <close> = io.popen('exit 3', 'w')"
      or nil,
  }
  for title, code in pairs(ignoring) do
    it("repeats the call after the failure of " .. title, function()
      write(FOLLOWER:format(code))
      local said, complaint, status = run("--follow", "-q")
      assert.same({ "3\t3\n", 143, 3 }, { said, status, committed() })
      assert.equal(1, select(2, complaint:gsub("that the script .-; retrying", "")), complaint)
    end)
  end

  it("also retries over a partition's directory", function()
    assert(store:topic("t"):flush())
    write(FOLLOWER:format(ignoring["a flush"]))
    local said, _, status =
      scripts.sediment(directory, "run", "s.lua", "--partition", "store/t-0", "--follow", "-q")
    assert.same({ "3\t3\n", 143 }, { said, status })
  end)

  it("ends without a commit if stdout is closed", function()
    with_body "for _ = 1, 100 do print(('x'):rep(10000)) end"
    local command = scripts.sediment_command(directory, "run", "s.lua", "--store", "store", "-f")
    local pipeline = "{ (%s); echo $? > '%s/status'; } 2> /dev/null | true"
    scripts.shell(pipeline:format(command, directory))
    assert.same({ "141\n", 0 }, { disk.read(directory .. "/status"), committed() })
  end)

  it("is a script for apply", function()
    write "return { topics = { made = { partitions = 2 } }, on_batch = print }"
    support.succeeded(scripts.sediment(directory, "apply", "s.lua", "--store", "store"))
    assert.equal(2, store:topic("made"):partitions())
  end)
end)
