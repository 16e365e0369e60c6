-- A job that waits until its script's files can take their buffers.
local disk = require "disk"
local exhaust = require "exhaust"
local fixture = require "job.files.fixture"

local EXPORT, await_retry = fixture.EXPORT, fixture.await_retry
local committed, create_fifo = fixture.committed, fixture.create_fifo
local exported, fill_disk = fixture.exported, fixture.fill_disk
local free_disk, start = fixture.free_disk, fixture.start
local write = fixture.write

describe("a script file of store:job whose output is full", function()
  local input, directory

  before_each(function()
    fixture.begin()
    input, directory = fixture.input, fixture.directory
  end)
  after_each(fixture.cleanup)

  it("commits nothing until its flush has succeeded", function()
    fill_disk()
    local job = start(write("local out = io.open(PATH, 'a+')", EXPORT))
    assert.matches("cannot write to a file that the script opened", await_retry(job))
    assert.equal(0, committed())
    free_disk()
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)

  -- No check foresees this failure: the address 0 is not mapped, so each write fails with EIO.
  for title, padding in pairs { ["before a commit"] = 0, ["between records"] = 600 } do
    it("keeps its buffer and its state through an I/O error " .. title, function()
      assert(disk.run(("ln -s /proc/self/mem '%sout'"):format(directory)) == 0)
      local export = "on_record = function(r) OUT = OUT + 1 out:write(r.value, (' '):rep(%d)) end"
      local opening = "OUT = OUT or 0 local out = io.open(PATH, 'w')"
      local job = start(write(opening, export:format(padding)))
      assert.matches("Input/output error", await_retry(job))
      free_disk() -- The name is now on another file system, as after an unmount.
      assert(job:run(300))
      assert.same({ 0, nil }, { committed(), (io.open(directory .. "out")) })
      disk.write(directory .. "out", "")
      assert(job:wait(60000))
      assert.same({ "123", 3 }, { (exported():gsub(" ", "")), rawget(_G, "OUT") })
    end)
  end

  it("keeps its output and its state if its tick's popen drops a waiting buffer", function()
    fill_disk()
    local fields = [[on_record = function(r)
        out:write(r.value) OUT.records = OUT.records + 1
      end,
      tick_ms = 1, on_tick = function()
        if OUT.is_due then OUT.is_due = false io.popen('true'):close() end
      end]]
    local job = start(write("local out = io.open(PATH, 'a') OUT = OUT or { records = 0 }", fields))
    await_retry(job)
    local seen = rawget(_G, "OUT")
    seen.is_due = true
    while seen.is_due do assert(job:run(5)) end
    assert(job:run(50))
    assert.same({ 0, "retrying" }, { committed(), job:stats().state })
    free_disk()
    assert(job:wait(60000))
    assert.same({ "123", 3 }, { exported(), seen.records })
  end)

  it("waits until the deleted directory of a full file exists again", function()
    assert(disk.run(("cd '%s' && mkdir out && ln -s /dev/full out/a"):format(directory)) == 0)
    local job = start(write("local out = assert(io.open(PATH .. '/a', 'w'))", EXPORT))
    await_retry(job)
    assert(disk.run(("rm -r '%sout'"):format(directory)) == 0)
    repeat assert(job:run(5)) until job:stats().error:find "No such file"
    assert(disk.run(("mkdir '%sout'"):format(directory)) == 0)
    assert(job:wait(60000))
    assert.equal("123", disk.read(directory .. "out/a"))
  end)

  for title, fields in pairs {
    ["without state"] = "", ["with tables"] = "tables = { n = {} },",
    ["that commits each record"] = "commit_every = 1,",
  } do
    it("has a job " .. title .. " wait for a full disk, and only tick", function()
      fill_disk()
      local job = start(write("local out = io.open(PATH, 'w') OUT = { ticks = 0 }", fields .. [[
        on_record = function(r) table.insert(OUT, r.value) out:write(r.value) end,
        tick_ms = 1, on_tick = function() OUT.ticks = OUT.ticks + 1 end]]))
      local seen = rawget(_G, "OUT")
      assert.matches("No space", await_retry(job))
      local records, ticks = table.concat(seen), seen.ticks
      while seen.ticks < ticks + 3 do assert(job:run(5)) end
      assert.same({ records, 0 }, { table.concat(seen), committed() })
      assert.equal("retrying", job:stats().state)
      assert.equal(seen, rawget(_G, "OUT"))
    end)
  end

  for title, fields in pairs { ["without state"] = "", ["with tables"] = "tables = { n = {} }," } do
    it("has a job " .. title .. " call on_commit once while it waits", function()
      fill_disk()
      local hook = ", on_commit = function() OUT = OUT + 1 end"
      local job = start(write("OUT = 0 local out = io.open(PATH, 'a')", fields .. EXPORT .. hook))
      await_retry(job)
      assert(job:run(300))
      assert.same({ 1, 0, "retrying" }, { rawget(_G, "OUT"), committed(), job:stats().state })
      free_disk()
      assert(job:wait(60000))
      assert.equal("123", exported())
    end)

    for action, code in pairs {
      ["frees the disk"] = "OUT = os.remove(PATH)",
      ["repeats its output after a failed flush"] = -- The job waits after the first record.
        "if not out:flush() then OUT = os.remove(PATH) out:write '1' end",
    } do
      it("has a job " .. title .. " continue if on_commit " .. action, function()
        fill_disk()
        local hook = (", on_commit = function() if not OUT then %s end end"):format(code)
        assert(start(write("local out = io.open(PATH, 'a')", fields .. EXPORT .. hook)):wait(60000))
        assert.same({ "123", 3 }, { exported(), committed() })
      end)
    end
  end

  it("has a job with tables wait if only its on_commit writes", function()
    fill_disk()
    local fields = [[tables = { n = {} }, on_record = function() OUT = OUT + 1 end,
      on_commit = function() if OUT > 0 then out:write "x" end end]]
    local job = start(write("OUT = 0 local out = io.open(PATH, 'w')", fields))
    assert.matches("No space", await_retry(job))
    assert(job:run(50))
    assert.same({ 3, 0, "retrying" }, { rawget(_G, "OUT"), committed(), job:stats().state })
  end)

  for title, action in pairs {
    ["closes it"] = "out:close() out = nil",
    ["closes it after a failed flush"] = "if not out:flush() then out:close() out = nil end",
    ["leaves it open after a failed flush"] = "if not out:flush() then out = nil end",
  } do
    for hook, fields in pairs { on_tick = "tick_ms = 1, ", on_commit = "" } do
      it("continues with a warning if " .. hook .. " " .. title, function()
        fill_disk()
        local script = [[on_record = function(r) if out then OUT = out:write(r.value) end end,
          %s%s = function() if out and OUT then %s end end]]
        local path = write("local out = io.open(PATH, 'a')", script:format(fields, hook, action))
        local stats = assert(fixture.drain(path))
        assert.equal(3, committed())
        assert.matches("the job commits its record", stats.warnings[1])
      end)
    end
  end

  for title, script in pairs {
    ["its own"] = { tick = "io.popen('true'):close()" },
    ["the program's"] = { tick = "", is_hosts = true },
  } do
    it("keeps a buffer of the mode w without a warning through " .. title .. " popen", function()
      fill_disk()
      local hook = ", tick_ms = 1, on_tick = function() OUT = true " .. script.tick .. " end"
      local job = start(write("local out = io.open(PATH, 'w')", EXPORT .. hook))
      await_retry(job)
      if script.is_hosts then io.popen "true":close() end
      rawset(_G, "OUT", nil)
      repeat assert(job:run(5)) until rawget(_G, "OUT")
      free_disk()
      assert(job:wait(60000))
      assert.same({ "123", {} }, { exported(), job:stats().warnings })
    end)
  end

  it("keeps its buffer and its run when another job of the script is closed", function()
    fill_disk()
    local path = write("local out = io.open(PATH, 'a') OUT = (OUT or 0) + 1", EXPORT)
    local job = start(path)
    await_retry(job)
    rawset(_G, "GROUP", "other")
    local other = start(path)
    await_retry(other)
    assert(other:close())
    free_disk()
    assert(job:wait(60000))
    assert.same({ 2, 3 }, { rawget(_G, "OUT"), committed() })
    assert.matches("1.*23", exported())
  end)

  it("holds up no other job of the script once it is closed", function()
    fill_disk()
    local path = write("local out = io.open(OUT or PATH, 'a')", EXPORT)
    rawset(_G, "GROUP", "full")
    local full = start(path)
    await_retry(full)
    rawset(_G, "GROUP", nil)
    rawset(_G, "OUT", directory .. "other")
    local job = start(path)
    await_retry(job)
    assert(full:close())
    assert(job:wait(60000))
    assert.same({ "123", 3 }, { disk.read(directory .. "other"), committed() })
  end)

  it("keeps a buffer that it shares with a job that is closed", function()
    fill_disk()
    local path = write("OUT = OUT or io.open(PATH, 'a') local out = OUT", EXPORT)
    rawset(_G, "GROUP", "other")
    local other = start(path)
    await_retry(other)
    rawset(_G, "GROUP", nil)
    local job = start(path)
    await_retry(job)
    assert(other:close())
    free_disk()
    assert(job:wait(60000))
    assert.matches("123$", exported())
  end)

  it("holds up no later job after it was closed on a full disk", function()
    fill_disk()
    local path = write("local out = io.open(OUT or PATH, 'a')", EXPORT)
    local job = start(path)
    await_retry(job)
    assert(job:close())
    rawset(_G, "OUT", directory .. "other")
    assert(start(path):wait(60000))
    assert.equal("123", disk.read(directory .. "other"))
  end)

  it("waits before a buffer overflows, and repeats nothing", function()
    for n = 4, 900 do assert(input:append(nil, ("%020d"):format(n))) end
    fill_disk()
    local export = "on_record = function(r) OUT = OUT + 1 out:write(r.value) end"
    local job = start(write("OUT = 0 local out = io.open(PATH, 'w')", export))
    assert.matches("No space", await_retry(job))
    assert(job:run(20))
    assert.same({ 1, 0, "retrying" }, { rawget(_G, "OUT"), committed(), job:stats().state })
  end)

  for title, script in pairs {
    ["with a buffer"] = { mode = "w", fields = EXPORT },
    ["with a line buffer"] = { mode = "w", buffer = "line",
      fields = "on_record = function(r) out:write(r.value, '\\n') end" },
    ["in on_batch"] = { mode = "a",
      fields = "on_batch = function(rs) for _, r in ipairs(rs) do out:write(r.value) end end" },
  } do
    it("continues in a new file once a full one is deleted, " .. title, function()
      fill_disk()
      local opening = "OUT = OUT or io.open(PATH, '%s') local out = OUT out:setvbuf '%s'"
      local job = start(write(opening:format(script.mode, script.buffer or "full"), script.fields))
      await_retry(job)
      free_disk()
      assert(job:wait(60000))
      assert.equal("123", (exported():gsub("\n", "")))
    end)
  end

  it("keeps the output of a file that it has dropped, beside many open ones", function()
    for n = 4, 200 do assert(input:append(nil, tostring(n))) end
    fill_disk()
    local top_level = "OUT = {} for i = 1, 20 do OUT[i] = io.open(PATH .. i, 'a') end"
    local export = [[on_record = function(r)
      if r.offset < 195 then return end
      collectgarbage()
      io.open(PATH, "a"):write(r.value, " ")
    end]]
    local job = start(write(top_level, export))
    await_retry(job)
    free_disk()
    assert(job:wait(60000))
    for n = 196, 200 do assert.matches(n .. " ", exported()) end
  end)

  it("keeps its buffer while a FIFO has no reader", function()
    local fifo = directory .. "out"
    create_fifo()
    local reader = assert(io.open(fifo, "r+"))
    local job = start(write("local out = io.open(PATH, 'a') OUT = out", EXPORT))
    reader:close()
    assert.matches("Broken pipe", await_retry(job))
    reader = assert(io.open(fifo, "r+"))
    assert(job:wait(60000))
    assert.equal(getmetatable(io.stdout), getmetatable(rawget(_G, "OUT")))
    assert.equal("123", reader:read(3))
    assert(job:close())
    reader:close()
  end)

  -- A new run would create a regular file of that name, or block until the FIFO has a reader.
  it("waits while its FIFO is removed, and continues in a new one", function()
    local fifo = directory .. "out"
    create_fifo()
    local reader = assert(io.open(fifo, "r+"))
    local job = start(write("local out = io.open(PATH, 'a')", EXPORT))
    reader:close()
    assert(os.remove(fifo))
    assert.matches("Broken pipe", await_retry(job))
    assert(job:run(300))
    assert.same({ 0, "retrying" }, { committed(), job:stats().state })
    create_fifo()
    assert(job:run(300))
    reader = assert(io.open(fifo, "r+"))
    assert(job:wait(60000))
    assert.equal("123", reader:read(3))
    assert(job:close())
    reader:close()
  end)

  for title, script in pairs {
    ["a tick"] = { hook = "tick_ms = 1, on_tick", mode = "w", close = "out:close()" },
    ["on_commit"] = { hook = "on_commit", mode = "a", close = "io.close(out)" },
  } do
    it("continues in the same run if " .. title .. " ends the wait and closes the file", function()
      create_fifo()
      local top_level = [[OUT = OUT or { runs = 0 } OUT.runs = OUT.runs + 1
        local reader = io.open(PATH, 'r+') local out = io.open(PATH, '%s') reader:close()]]
      local fields = [[on_record = function(r) out:write(r.value) OUT.has_written = true end,
        %s = function()
          if OUT.reader or not OUT.has_written then return end
          OUT.reader = io.open(PATH, 'r+') assert(%s) out = io.open(PATH, 'a')
        end]]
      local path = write(top_level:format(script.mode), fields:format(script.hook, script.close))
      local job = start(path)
      assert(job:wait(60000))
      assert(job:close())
      local seen = rawget(_G, "OUT")
      assert.same({ 1, 3 }, { seen.runs, committed() })
      assert.equal("123", seen.reader:read(3))
      seen.reader:close()
    end)
  end

  it("continues in the same run if on_commit frees the disk for a file of the mode w", function()
    fill_disk()
    local hook = ", on_commit = function() if not OUT then OUT = os.remove(PATH) end end"
    local stats = assert(fixture.drain(write("local out = io.open(PATH, 'w')", EXPORT .. hook)))
    assert.same({ "123", 3, {} }, { exported(), committed(), stats.warnings })
  end)

  it("continues after its ticks have failed to write lines during the wait", function()
    fill_disk()
    local ticking = ", tick_ms = 1, on_tick = function() if OUT then out:write 'alive\\n' end end"
    local job = start(write("local out = io.open(PATH, 'w') out:setvbuf 'line'", EXPORT .. ticking))
    await_retry(job)
    rawset(_G, "OUT", true)
    assert(job:run(50))
    rawset(_G, "OUT", nil)
    free_disk()
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)

  it("continues after its init has failed to write a line", function()
    fill_disk()
    local init = "init = function() out:write 'started\\n' end, "
    local job = start(write("local out = io.open(PATH, 'w') out:setvbuf 'line'", init .. EXPORT))
    await_retry(job)
    free_disk()
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)

  it("commits no record of a job with tables that is closed while it waits", function()
    fill_disk()
    local job = start(write("local out = io.open(PATH, 'w')", "tables = { n = {} }," .. EXPORT))
    await_retry(job)
    job:close()
    assert.equal(0, committed())
  end)

  it("has a job with tables keep the header that its init has written", function()
    fill_disk()
    local init = [[tables = { n = {} },
      init = function() out = io.open(PATH, 'w') out:write '#' end,]]
    local job = start(write("local out", init .. EXPORT))
    await_retry(job)
    free_disk()
    assert(job:wait(60000))
    assert.equal("#123", exported())
  end)

  it("needs no space to overwrite bytes that its file has", function()
    local core, path = require "sediment.core", directory .. "out"
    disk.write(path, "..")
    local file, restore = assert(io.open(path, "r+")), exhaust.disk()
    local within = core.check_stream_space(file, path, 2)
    local beyond = core.check_stream_space(file, path, 3)
    restore()
    file:close()
    assert.same({ nil, "File too large" }, { within, beyond })
  end)

  it("continues in a file that its script has renamed", function()
    local top_level = "local out = io.open(PATH .. '.new', 'w') os.rename(PATH .. '.new', PATH)"
    local restore
    rawset(_G, "OUT", function() restore = restore or exhaust.disk() end)
    local job = start(write(top_level, "on_record = function(r) out:write(r.value) OUT() end"))
    local has_waited = pcall(await_retry, job)
    restore()
    assert.is_true(has_waited)
    assert(job:wait(60000))
    assert.same({ "123" }, { exported(), (io.open(directory .. "out.new")) })
  end)

  it("waits while the file would exceed the process's limit", function()
    local fields = [[on_record = function(r) out:write(r.value) OUT() end]]
    local restore
    rawset(_G, "OUT", function() restore = restore or exhaust.disk() end)
    local job = start(write("local out = io.open(PATH, 'w')", fields))
    local has_failed, message = pcall(await_retry, job)
    restore()
    assert.matches("the script opened: File too large", assert(has_failed and message))
    assert.matches(directory .. "out", message, 1, true)
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)
end)
