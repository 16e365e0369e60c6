-- Which deleted files a job creates again when it cannot write. The process's limit on the size of
-- a file stands in for a full disk, because these files must be regular ones.
local disk = require "disk"
local exhaust = require "exhaust"
local fixture = require "job.files.fixture"
local scripts = require "scripts"

local await_retry, committed, exported = fixture.await_retry, fixture.committed, fixture.exported
local start, write = fixture.start, fixture.write

describe("a script file of store:job whose output is deleted", function()
  local path, restore

  local function exists(suffix)
    local file = io.open(path .. (suffix or ""))
    return file ~= nil and file:close()
  end

  local function free_disk()
    if restore then restore() end
    restore = nil
  end

  before_each(function()
    fixture.begin()
    path = fixture.directory .. "out"
    local function fill_disk() restore = exhaust.disk() end
    rawset(_G, "OUT", { fill_disk = fill_disk, free_disk = free_disk })
  end)

  after_each(function()
    free_disk()
    fixture.cleanup()
  end)

  it("continues in a new file if that has happened during a wait", function()
    local export = [[on_record = function(r)
      out:write(r.value)
      if r.offset == 0 then OUT.fill_disk() end
    end]]
    local job = start(write("local out = io.open(PATH, 'a')", export))
    await_retry(job)
    assert(os.remove(path))
    free_disk()
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)

  for _, mode in ipairs { "w", "w+", "a" } do
    for _, buffer in ipairs { "full", "line" } do
      local title = ("of the mode %s with a %s buffer"):format(mode, buffer)
      it("neither awaits nor gets back a file " .. title .. " that it has removed", function()
        local fields = [[on_record = function(r)
          if r.offset == 2 then return OUT.free_disk() end
          if r.offset == 1 then return end
          OUT.file = io.open(PATH, %q)
          OUT.file:setvbuf(%q)
          OUT.file:write "header"
          os.remove(PATH)
          OUT.fill_disk()
        end]]
        assert(start(write("", fields:format(mode, buffer))):wait(60000))
        assert.same({ false, 3 }, { exists(), committed() })
      end)
    end
  end

  for title, hook in pairs { ["a tick"] = "tick_ms = 1, on_tick", on_commit = "on_commit" } do
    it("does not get back a waiting file that it removes in " .. title, function()
      local fields = [[on_record = function(r)
        if r.offset == 0 then out:write "header" OUT.fill_disk() end
        if r.offset == 2 then OUT.free_disk() end
        OUT.has_written = true
      end, %s = function() if OUT.has_written then os.remove(PATH) end end]]
      local job = start(write("local out = io.open(PATH, 'w')", fields:format(hook)))
      assert(job:wait(60000))
      assert.same({ false, 3 }, { exists(), committed() })
      assert.matches("has been deleted", job:stats().warnings[1])
    end)
  end

  it("does not get back another file that its tick removes during a wait", function()
    local top_level = "local out, old = io.open(PATH, 'a'), io.open(PATH .. '.old', 'a')"
    local fields = [[on_record = function(r)
      out:write(r.value)
      if r.offset == 0 then OUT.fill_disk() end
    end, tick_ms = 1, on_tick = function()
      if OUT.must_remove and old then OUT.must_remove = not os.remove(PATH .. ".old") end
    end]]
    local job, seen = start(write(top_level, fields)), rawget(_G, "OUT")
    await_retry(job)
    seen.must_remove = true
    for _ = 1, 2000 do
      if seen.must_remove then assert(job:run(5)) end
    end
    free_disk()
    assert(job:wait(60000))
    assert.same({ "123", false }, { exported(), exists ".old" })
  end)

  it("continues with dead letters if a write to a file that it has removed fails", function()
    local top_level = "local out = io.open(PATH, 'w') os.remove(PATH) out:seek('set', 2^26 - 100)"
    local fields = [[dead_letter = "dead", on_record = function(r)
      assert(out:write(r.value:rep(r.offset == 1 and 9000 or 1)))
    end]]
    disk.write(path .. ".lua", ([[local job = assert(assert(require("sediment").open %q):job %q)
      print(job:wait(60000), job:stats().dead_letters)
      io.flush()]]):format(fixture.path, write(top_level, fields)))
    local command = "env --ignore-signal=XFSZ prlimit --fsize=%d %s '%s.lua' 2> /dev/null; true"
    assert.equal("true\t1\n", scripts.shell(command:format(64 * 1024 * 1024, disk.lua(), path)))
  end)

  it("does not get back a complete file that it has dropped without closing it", function()
    local fields = [[on_record = function(r)
      local out = io.open(PATH .. r.offset, "w")
      out:write(r.value)
      if r.offset == 0 then out:flush() OUT.first = out end
      if r.offset == 1 then OUT.fill_disk() end
    end]]
    local job = start(write("", fields))
    await_retry(job)
    rawget(_G, "OUT").first = nil
    assert(os.remove(path .. "0"))
    free_disk()
    assert(job:wait(60000))
    assert.same({ false, true }, { exists "0", exists "1" })
  end)
end)
