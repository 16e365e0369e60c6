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

  -- The second record overflows the buffer. If that were restored, the third would too.
  for _, mode in ipairs { "w", "a" } do
    it("has one dead letter if a removed file of the mode " .. mode .. " is full", function()
      local top_level = ([[local full = io.open(PATH, "w")
        full:seek("set", 2^26 - 1) full:write "." full:close()
        local out = io.open(PATH, %q) out:seek("set", 2^26) os.remove(PATH)]]):format(mode)
      local fields = [[dead_letter = "dead", on_record = function(r)
        assert(out:write(r.value:rep(3000)))
      end]]
      disk.write(path .. ".lua", ([[local job = assert(assert(require("sediment").open %q):job %q)
        print(job:wait(60000), job:stats().dead_letters)
        io.flush()]]):format(fixture.path, write(top_level, fields)))
      local command = "env --ignore-signal=XFSZ prlimit --fsize=%d %s '%s.lua' 2> /dev/null; true"
      local output = scripts.shell(command:format(64 * 1024 * 1024, disk.lua(), path))
      assert.equal("true\t1\n", output)
    end)
  end

  -- Deletes a file without waiting output, during the wait for another.
  local function delete_other_in_wait()
    local top_level = "local out = io.open(PATH, 'a') OUT.other = io.open(PATH .. '.other', 'a')"
    local export = [[on_record = function(r)
      out:write(r.value)
      if r.offset == 0 then OUT.fill_disk() end
    end]]
    local job = start(write(top_level, export))
    await_retry(job)
    assert(os.remove(path .. ".other"))
    return job
  end

  it("does not get back a complete file that it still has open", function()
    local job = delete_other_in_wait()
    free_disk()
    assert(job:wait(60000))
    assert.same({ "123", false }, { exported(), exists ".other" })
    assert.matches("has been deleted", job:stats().warnings[1])
  end)

  it("has a deleted file closed that it has dropped, since that may free the disk", function()
    local job = delete_other_in_wait()
    local seen = rawget(_G, "OUT")
    local dropped = setmetatable({ seen.other }, { __mode = "v" })
    collectgarbage "stop"
    finally(function() collectgarbage "restart" end)
    seen.other = nil
    assert(job:run(500))
    free_disk()
    assert.is_nil(dropped[1])
  end)

  it("keeps the contents of a waiting file that it can read", function()
    local export = [[on_record = function(r)
      out:write(r.value)
      if r.offset == 0 then out:flush() end
      if r.offset == 1 then OUT.fill_disk() end
    end]]
    local job = start(write("local out = io.open(PATH, 'a+') OUT.out = out", export))
    await_retry(job)
    assert(os.remove(path))
    free_disk()
    assert(job:wait(60000))
    local out = rawget(_G, "OUT").out
    assert.equal("123", out:seek "set" and out:read "*a")
  end)
end)
