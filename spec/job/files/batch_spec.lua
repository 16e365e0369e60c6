-- The files of a script of store:job during `on_batch`.
local disk = require "disk"
local fixture = require "job.files.fixture"
local scripts = require "scripts"

local await_retry, committed = fixture.await_retry, fixture.committed
local exported, fill_disk = fixture.exported, fixture.fill_disk
local free_disk, start = fixture.free_disk, fixture.start
local write = fixture.write

describe("a script file of store:job with on_batch", function()
  local input, directory

  before_each(function()
    fixture.begin()
    input, directory = fixture.input, fixture.directory
  end)
  after_each(fixture.cleanup)

  it("notices a failed close in a hot on_batch", function()
    for n = 4, 400 do assert(input:append(nil, tostring(n))) end
    fill_disk()
    local job = start(write("", [[batch = { max = 1 }, on_batch = function(records)
      local out = assert(io.open(PATH, 'a'))
      assert(out:write(records[1].value:rep(records[1].offset - 298)))
      out:close()
    end]]))
    await_retry(job)
    assert.equal(299, committed())
  end)

  it("closes the files that a failed call of on_batch has dropped", function()
    local leaking = [[on_batch = function()
      for _ = 1, 30 do OUT[io.open(PATH, 'a')] = true end
      error 'down'
    end]]
    await_retry(start(write("OUT = setmetatable({}, { __mode = 'k' })", leaking)))
    local open = 0
    for file in pairs(rawget(_G, "OUT")) do
      if tostring(file) ~= "file (closed)" then open = open + 1 end
    end
    assert.is_true(open <= 3, open) -- LuaJIT can keep the last ones in a stack slot or a trace.
  end)

  it("fails a batch that writes to a file that it has opened without a mode", function()
    disk.write(directory .. "out", "")
    local job = start(write("", "on_batch = function() io.open(PATH):write 'x' end"))
    assert.matches("not open for writing", await_retry(job))
    assert.equal(0, committed())
  end)

  it("awaits the command of a pipe that it has dropped", function()
    local dropping = "on_batch = function() io.popen('cat > /dev/null; exit 7', 'w'):write 'x' end"
    assert.matches("exit 7", await_retry(start(write("collectgarbage()", dropping))))
    assert.equal(0, committed())
  end)

  for _, ending in ipairs { "out:write 'x'", "out:write 'x' and out:flush()" } do
    it("may return " .. ending, function()
      local fields = ("on_batch = function() return %s end"):format(ending)
      assert(start(write("local out = io.open(PATH, 'a')", fields)):wait(60000))
      assert.same({ "x", 3 }, { exported(), committed() })
    end)
  end

  it("may keep a pipe for its next batches", function()
    assert(start(write("", [[batch = { max = 1 }, on_batch = function(records)
      OUT = OUT or io.popen('cat > ' .. PATH, 'w')
      OUT:write(records[1].value) end]])):wait(60000))
    assert(rawget(_G, "OUT"):close())
    assert.equal("123", exported())
  end)

  it("may fail to read a file in on_batch", function()
    local reading = "on_batch = function() OUT = (OUT or 0) + 1 io.open '/':read(1) end"
    assert(start(write("", reading)):wait(60000))
    assert.same({ 1, 3 }, { rawget(_G, "OUT"), committed() })
  end)

  -- nginx waits for every child of a worker. Here the kernel does, because SIGCHLD is ignored.
  it("may read from a command in on_batch whose status its host has taken", function()
    local script = write("", [[on_batch = function()
      local pipe = io.popen "echo answer"
      print(pipe:read "*l", (pipe:close()))
    end]])
    local program = [[local store = assert(require("sediment").open(%q))
      assert(assert(store:topic("t", {})):append(nil, "x"))
      assert(assert(store:job(%q)):wait(5000))]]
    disk.write(directory .. "host.lua", program:format(directory .. "store", script))
    local command = ("env --ignore-signal=CHLD %s '%shost.lua' 2>&1"):format(disk.lua(), directory)
    assert.equal("answer\tnil\n", scripts.shell(command))
  end)

  it("has the files collected that on_batch has dropped", function()
    local dropping = [[batch = { max = 1 }, on_batch = function()
      collectgarbage() collectgarbage()
      if OUT then OUT.count = 0 for _ in pairs(OUT.files) do OUT.count = OUT.count + 1 end end
      OUT = OUT or { files = setmetatable({}, { __mode = 'k' }) }
      for _ = 1, 30 do OUT.files[io.open(PATH, 'a')] = true end
    end]]
    assert(start(write("", dropping)):wait(60000))
    assert.is_true(rawget(_G, "OUT").count <= 3)
  end)

  local ignoring = {
    ["a flush"] = "local f = io.open(PATH, 'a') f:write(text)",
    ["a close"] = "local f = io.open(PATH, 'a') f:write(text) f:close()",
    ["io.close"] = "io.output(PATH) io.write(text) io.close() io.output(io.stdout)",
    ["a write"] = "local f = io.open(PATH, 'a') f:setvbuf 'no' f:write(text) f:close()",
    ["a file that is collected"] = "io.open(PATH, 'a'):write(text) collectgarbage()",
  }
  if _VERSION >= "Lua 5.4" then
    ignoring["a closed variable"] = "local f <close> = io.open(PATH, 'a') f:write(text)"
  end
  ignoring["a command"] = [[local f = io.popen('cat 2> /dev/null >> ' .. PATH, 'w')
    f:write(text) f:close()]]
  for title, code in pairs(ignoring) do
    it("has only one call of on_batch fail if it ignores the failure of " .. title, function()
      fill_disk()
      local on_batch = "on_batch = function(records) local text = #records .. ';' %s end"
      local job = start(write("OUT = (OUT or 0) + 1", on_batch:format(code)))
      assert.matches("that the script", await_retry(job))
      assert.equal(0, committed())
      free_disk()
      assert(job:wait(60000))
      assert.same({ "3;", 3, 1 }, { exported(), committed(), rawget(_G, "OUT") })
    end)
  end

  it('sends the batch again although a file stays open in the mode "w"', function()
    fill_disk()
    local job = start(write("local log = io.open(PATH .. '.log', 'w')", [[
      on_batch = function(records) io.open(PATH, 'a'):write(#records):close() log:write '.' end]]))
    await_retry(job)
    free_disk()
    assert(job:wait(60000))
    assert.same({ "3", 3 }, { exported(), committed() })
  end)

  for ending, command in pairs { ["exit 7"] = "exit 7", ["signal 9"] = "kill -9 $$" } do
    for _, mode in ipairs { "r", "w" } do
      it(("fails a batch whose %q command ends with %s"):format(mode, ending), function()
        local fields = ("on_batch = function() io.popen(%q, %q):close() end"):format(command, mode)
        assert.matches("has ended with " .. ending, await_retry(start(write("", fields))))
        assert.equal(0, committed())
      end)
    end
  end
end)
