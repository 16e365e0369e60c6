-- The files that the script of store:job writes, and scripts that sediment.job_script has checked.
local disk = require "disk"
local fixture = require "job.fixture"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

describe("a script file of store:job", function()
  local store, input, directory, jobs

  -- The file `out` is full until `free` is called.
  local function fill_disk()
    assert.equal(0, disk.run(("ln -s /dev/full '%sout'"):format(directory)))
  end

  local function create_fifo() assert.equal(0, disk.run(("mkfifo '%sout'"):format(directory))) end
  local function free_disk() assert(os.remove(directory .. "out")) end
  local function exported() return disk.read(directory .. "out") end

  local function write(top_level, fields)
    local text = "local PATH = %q\n%s\nreturn { group = GROUP or 'g', topics = { 't' }, %s }"
    disk.write(directory .. "s.lua", text:format(directory .. "out", top_level, fields))
    return directory .. "s.lua"
  end

  local function start(script)
    jobs[#jobs + 1] = assert(store:job(script))
    return jobs[#jobs]
  end

  local function committed()
    local group = store:group "g"
    return group and group.offsets.t and group.offsets.t[0].offset or 0
  end

  local function await_retry(job)
    for _ = 1, 5000 do
      if job:stats().state == "retrying" then return job:stats().error end
      assert(job:run(1))
    end
    error "the job does not fail"
  end

  before_each(function()
    store, input = fixture.begin()
    directory, jobs = support.foreign(), {}
    for n = 1, 3 do assert(input:append(nil, tostring(n))) end
  end)

  after_each(function()
    for _, job in ipairs(jobs) do job:close() end
    for _, name in ipairs { "OUT", "GROUP" } do rawset(_G, name, nil) end
    fixture.cleanup()
  end)

  local EXPORT = "on_record = function(r) out:write(r.value) end"

  for title, opening in pairs {
    ["io.open"] = "io.open(PATH, 'a')", ["io.output"] = "io.output(PATH)",
    ["the module io"] = "require('io').open(PATH, 'a')",
  } do
    it("has a file of " .. title .. " flushed before a commit", function()
      local job = start(write("local out = " .. opening, EXPORT))
      io.output(io.stdout)
      assert(job:wait())
      assert.equal("123", exported())
    end)
  end

  it("leaves the program's io and files alone, and has all of that library", function()
    local before, own = {}, assert(io.open(directory .. "own", "w"))
    for name, value in pairs(io) do before[name] = value end
    own:write "buffered"
    local listing = "OUT = {} for name in pairs(io) do OUT[name] = _G.io[name] end"
    assert(start(write(listing, "on_record = function() end")):wait())
    assert.same({ before, before, "" }, { io, rawget(_G, "OUT"), disk.read(directory .. "own") })
    own:close()
  end)

  it("finds the fields of io without metamethods", function()
    local listing = [[OUT = {} for name in next, io do OUT[name] = rawget(io, name) and true end
      rawset(io, "extra", 1) OUT.extra = io.extra == 1 and _G.io.extra == 1 or nil
      assert(next { 7 } == 1 and rawget({ 7 }, 1) == 7 and rawset({}, 1, 7)[1] == 7)]]
    finally(function() rawset(io, "extra", nil) end)
    assert(start(write(listing, "on_record = function() end")):wait())
    local expected = { extra = true }
    for name in pairs(io) do expected[name] = true end
    assert.same(expected, rawget(_G, "OUT"))
  end)

  it("has its changes to io reach the program", function()
    local before = io.stderr
    finally(function() rawset(io, "stderr", before) end)
    assert(start(write("io.stderr = io.stdout", "on_record = function() end")):wait())
    assert.equal(io.stdout, io.stderr)
  end)

  it("restores the program's own function", function()
    local before, swap = io.open, "local open = io.open io.open = print io.open = open"
    assert(start(write(swap, "on_record = function() end")):wait())
    assert.equal(before, io.open)
  end)

  it("repeats its records after a failed flush", function()
    fill_disk()
    local job = start(write("local out = io.open(PATH, 'a+')", EXPORT))
    assert.matches("cannot write to a file that the script opened", await_retry(job))
    assert.equal(0, committed())
    free_disk()
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)

  for title, fields in pairs {
    ["without state"] = "", ["with tables"] = "tables = { n = {} },",
    ["that commits each record"] = "commit_every = 1,",
  } do
    it("has a job " .. title .. " wait for a full disk, and only tick", function()
      fill_disk()
      local job = start(write("local out = io.open(PATH, 'w') OUT = { ticks = 0 }", fields .. [[
        on_record = function(r) table.insert(OUT, r.value) out:write(r.value) end,
        on_commit = function() OUT.has_called_hook = OUT[1] ~= nil end,
        tick_ms = 1, on_tick = function() OUT.ticks = OUT.ticks + 1 end]]))
      local seen = rawget(_G, "OUT")
      assert.matches("No space", await_retry(job))
      local records, ticks = table.concat(seen), seen.ticks
      while seen.ticks < ticks + 3 do assert(job:run(5)) end
      assert.same({ records, 0 }, { table.concat(seen), committed() })
      assert.equal("retrying", job:stats().state)
      assert.is_falsy(seen.has_called_hook)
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
      ["handles a failed flush"] = "if not out:flush() then OUT = os.remove(PATH) end",
      ["closes the full file"] = "out:close() OUT = os.remove(PATH) out = io.open(PATH, 'a')",
    } do
      it("has a job " .. title .. " continue if on_commit " .. action, function()
        fill_disk()
        local hook = (", on_commit = function() if not OUT then %s end end"):format(code)
        assert(start(write("local out = io.open(PATH, 'a')", fields .. EXPORT .. hook)):wait(60000))
        assert.same({ "123", 3 }, { exported(), committed() })
      end)
    end
  end

  -- The file that the script has open is full, but no longer has that name, so no wait can help.
  -- The job does not reopen it, because the script could read it.
  local LOST_FILE = "local out = io.open(PATH, '%s+') os.remove(PATH)"

  it("stops after a failed flush if a new run would empty its file", function()
    fill_disk()
    fixture.fails("io", 'would retry if .* mode "a"', write(LOST_FILE:format "w", EXPORT))
    assert.equal(0, committed())
  end)

  it("stops after a failed flush if a new run would start its command again", function()
    fill_disk()
    local path = write(LOST_FILE:format "a" .. " io.popen('true', 'w'):close()", EXPORT)
    fixture.fails("io", 'would retry if .* mode "a"', path)
  end)

  -- LuaJIT compiles the function, and compiled code does not see that its write has failed.
  for title, script in pairs {
    ["in a hot loop"] = {},
    ["with tables"] = { fields = "tables = { n = {} }," },
    ["with dead letters"] = { fields = "dead_letter = 'dead'," },
    ["before a close"] = { fields = "on_commit = function() out:close() end,", closes = true },
    ["with a line buffer"] = { top_level = "out:setvbuf 'line'" },
  } do
    it("commits no record whose output a failed write has dropped, " .. title, function()
      for n = 4, 900 do assert(input:append(nil, ("%020d"):format(n))) end
      fill_disk()
      local export = "on_record = function(r) assert(out:write(r.value, '\\n')) end"
      local top_level = "local out = io.open(PATH, 'a') " .. (script.top_level or "")
      local job = start(write(top_level, (script.fields or "") .. export))
      repeat job:run(5) until job:stats().error
      assert.equal(0, committed())
      free_disk()
      local is_done = job:wait(60000)
      job:close()
      local line_count = select(2, exported():gsub("\n", ""))
      assert.is_true(line_count >= committed())
      assert.is_true(script.closes or (is_done and committed() == 900))
    end)
  end

  it("sees the failure of its own flush in a hot loop", function()
    for n = 4, 1000 do assert(input:append(nil, tostring(n))) end
    fill_disk()
    local export = "on_record = function(r) out:write(r.value:sub(4)) assert(out:flush()) end"
    fixture.fails("script", "No space", write("local out = io.open(PATH, 'w')", export))
    assert.equal(999, committed())
  end)

  -- Neither the script's words nor its hooks may decide whether it sees a failure.
  for title, script in pairs {
    ["and has on_commit"] = { flush = "out:flush()", fields = "on_commit = function() end," },
    ["by a computed name"] = { flush = "out['flu' .. 'sh'](out)", fields = "" },
  } do
    it("repeats no record if it handles a failed flush, " .. title, function()
      for n = 4, 1000 do assert(input:append(nil, tostring(n))) end
      fill_disk()
      local export = [[on_record = function(r)
        out:write(r.value:sub(3))
        if not %s then OUT = OUT + 1 end
      end]]
      local fields = script.fields .. export:format(script.flush)
      assert(fixture.drain(write("OUT = OUT or 0 local out = io.open(PATH, 'w')", fields)))
      assert.same({ 1000, 901 }, { committed(), rawget(_G, "OUT") })
    end)
  end

  it("sees a failed flush of a file that an earlier job has opened", function()
    for n = 4, 1000 do assert(input:append(nil, tostring(n))) end
    fill_disk()
    local export = "on_record = function(r) OUT:write(r.value:sub(4)) assert(OUT:flush()) end"
    local path = write("OUT = OUT or io.open(PATH, 'w')", export)
    assert(sediment.job_script(path))
    fixture.fails("script", "No space", path)
    assert.equal(999, committed())
  end)

  it("has a job with tables wait if only its on_commit writes", function()
    fill_disk()
    local fields = [[tables = { n = {} }, on_record = function() OUT = OUT + 1 end,
      on_commit = function() if OUT > 0 then out:write "x" end end]]
    local job = start(write("OUT = 0 local out = io.open(PATH, 'w')", fields))
    assert.matches("No space", await_retry(job))
    assert(job:run(50))
    assert.same({ 3, 0, "retrying" }, { rawget(_G, "OUT"), committed(), job:stats().state })
  end)

  it("commits no record whose buffer a tick has closed on a full disk", function()
    fill_disk()
    local rotate = [[, tick_ms = 1, on_tick = function()
      if OUT then OUT = nil out:close() os.remove(PATH) out = io.open(PATH, 'a') end end]]
    local job = start(write("local out = io.open(PATH, 'a')", EXPORT .. rotate))
    await_retry(job)
    rawset(_G, "OUT", true)
    assert(job:wait(60000))
    assert.equal("123", exported())
  end)

  it("commits no record whose buffer a tick has closed right after it", function()
    fill_disk()
    local fields = [[on_record = function(r)
        out:write(r.value)
        local until_s = os.clock() + 0.003 -- The next tick is due by then.
        while os.clock() < until_s do end
        OUT = OUT or "written"
      end,
      tick_ms = 1, on_tick = function()
        if OUT ~= "written" then return end
        OUT = "rotated" out:close() os.remove(PATH) out = io.open(PATH, 'a')
      end]]
    assert(start(write("local out = io.open(PATH, 'a')", fields)):wait(60000))
    assert.equal("123", exported())
  end)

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

  it("may wrap pairs itself", function()
    local before = pairs
    finally(function() rawset(_G, "pairs", before) end)
    local wrap = "local inner = pairs function pairs(t) return inner(t) end "
    start(write(wrap .. "for name in pairs(io) do OUT = name end", EXPORT))
    assert.is_not_nil(io[rawget(_G, "OUT")])
  end)

  it("uses the program's present pairs", function()
    local before = pairs
    finally(function() rawset(_G, "pairs", before) end)
    local script = assert(sediment.job_script(write("OUT = io and pairs(_G)", EXPORT)))
    rawset(_G, "pairs", function(t) if t == _G then return "replaced" end return before(t) end)
    start(script)
    assert.equal("replaced", rawget(_G, "OUT"))
  end)

  for call, code in pairs {
    flush = "out:write(r.value) out:flush()",
    close = "local f = io.open(PATH, 'a') f:write(r.value) f:close()",
  } do
    local export = "on_record = function(r) " .. code .. " end"

    it("continues with a warning after a failure of its own " .. call, function()
      fill_disk()
      local stats = assert(fixture.drain(write("local out = io.open(PATH, 'a')", export)))
      assert.same({ 3, 1 }, { committed(), #stats.warnings })
      assert.matches("the job commits its record", stats.warnings[1])
    end)

    it("gets no warning after a successful " .. call, function()
      local stats = assert(fixture.drain(write("local out = io.open(PATH, 'a')", export)))
      assert.same({ "123", {} }, { exported(), stats.warnings })
    end)
  end

  describe("with views", function()
    local function build()
      local rows = assert(store:kv("rows", { format = "json" }))
      for n = 1, 3 do assert(rows:put("k" .. n, n)) end
      disk.write(directory .. "v.lua", ([[local out = io.open(%q, "a")
        local function copy(row) out:write(row) return row end
        local views = { copy = { from = "rows", map = copy } }
        return { group = "g", format = "json", views = views }]])
        :format(directory .. "out"))
      local job = start(directory .. "v.lua")
      assert(job:wait(60000))
      assert.equal(3, store:kv("copy", { format = "json" }):get "k3")
      return job:stats().warnings
    end

    it("has its file flushed", function() assert.same({ {}, 3 }, { build(), #exported() }) end)

    it("builds them with a warning if its file is full", function()
      fill_disk()
      assert.matches("No space.*the views continue$", table.concat(build(), "\n"))
    end)
  end)

  it("has the files that it has dropped collected once descriptors run out", function()
    for n = 4, 300 do assert(input:append(nil, "x")) end
    local script = write("collectgarbage 'stop'", [[on_record = function(r)
      local out = assert(io.open(PATH, 'a')) out:write(r.value) out:flush() end]])
    disk.write(directory .. "app.lua", ([[local store = assert(require("sediment").open %q)
      assert(assert(store:job %q):wait())]]):format(fixture.path, script))
    assert.equal(0, disk.run(("ulimit -n 128; %s '%sapp.lua'"):format(disk.lua(), directory)))
    assert.equal(300, #exported())
  end)

  it("closes the files that a failed call of on_batch has dropped", function()
    local leaking = [[on_batch = function()
      for _ = 1, 30 do OUT[io.open(PATH, 'a')] = true end
      error 'down'
    end]]
    await_retry(start(write("OUT = setmetatable({}, { __mode = 'k' })", leaking)))
    local open = 0
    for file in pairs(rawget(_G, "OUT")) do open = open + (io.type(file) == "file" and 1 or 0) end
    assert.is_true(open <= 3, open) -- LuaJIT can keep the last ones in a stack slot or a trace.
  end)

  it("commits no earlier record after it has failed on a write", function()
    fill_disk()
    local export = "on_record = function(r) assert(out:write(('.'):rep(1 + r.offset * 9000))) end"
    fixture.fails("script", "No space", write(LOST_FILE:format "w", export))
    assert.equal(0, committed())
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

  for _, hook in ipairs { "on_tick", "on_commit" } do
    it("is stopped if an asserted close in " .. hook .. " has met a full disk", function()
      fill_disk()
      local fields = [[on_record = function() end, %s %s = function()
        local out = io.open(PATH, 'a') out:write "x" assert(out:close()) end]]
      local job = start(write("", fields:format(hook == "on_tick" and "tick_ms = 1," or "", hook)))
      repeat job:run(5) until job:stats().error
      assert.same({ "failed", "script" }, { job:stats().state, job:stats().code })
      assert.matches("No space", job:stats().error)
    end)
  end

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

  for title, code in pairs {
    flush = "out:write(r.value) assert(out:flush())",
    close = "out:write(r.value) assert(out:close())",
    ["large write"] = "assert(out:write(r.value:rep(9000))) out:close()",
  } do
    -- The function cannot be called for the same record again.
    it("is stopped before a record whose asserted " .. title .. " has met a full disk", function()
      fill_disk()
      local export = [[on_record = function(r)
        if seen[r.value] then return end
        seen[r.value] = true
        local out = io.open(PATH, 'a') %s
      end]]
      local path = write("local seen = {}", export:format(code))
      fixture.fails("script", "No space", path)
      assert.equal(0, committed())
      free_disk()
      assert(fixture.drain(path))
      assert.matches("^1+2+3+$", exported())
    end)
  end

  it("commits no earlier record after an asserted close has dropped its output", function()
    fill_disk()
    local rotate = [[on_record = function(r) out:write(r.value)
      if r.offset == 1 then assert(out:close()) end end]]
    fixture.fails("script", "No space", write(LOST_FILE:format "a", rotate))
    assert.equal(0, committed())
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

  it("has a file checked that the collector has just closed", function()
    local core, file = require "sediment.core", assert(io.open(directory .. "out", "w"))
    file:write "x"
    file:close()
    assert.is_nil((core.take_stream_error(file)))
    assert.is_nil((core.flush_stream(file)))
    assert.is_nil((core.check_stream_space(file, directory .. "out", 1)))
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

  it("may handle the failure of a file without a buffer", function()
    fill_disk()
    assert(start(write("local out = io.open(PATH, 'a') out:setvbuf 'no'", EXPORT)):wait())
    assert.equal(3, committed())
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
  if not jit then
    ignoring["a command"] = [[local f = io.popen('cat 2> /dev/null >> ' .. PATH, 'w')
      f:write(text) f:close()]]
  end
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

  it("leaves its files as they were after a call of on_batch", function()
    assert(start(write("OUT = io.open(PATH, 'a')", "on_batch = function() end")):wait())
    local file = rawget(_G, "OUT")
    assert.equal(getmetatable(io.stdout), getmetatable(file))
    assert.same({ true, "closed file" }, { file:close(), io.type(file) })
  end)

  describe("that sediment.job_script has checked", function()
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
end)
