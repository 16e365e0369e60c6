-- Output of a job's script that is lost, and the failures of the script's own calls.
local disk = require "disk"
local fixture = require "job.files.fixture"
local scripts = require "scripts"
local sediment = require "sediment"

local EXPORT, committed = fixture.EXPORT, fixture.committed
local create_fifo, exported = fixture.create_fifo, fixture.exported
local fill_disk, free_disk = fixture.fill_disk, fixture.free_disk
local start, write = fixture.start, fixture.write

describe("a script file of store:job whose output fails", function()
  local input, directory

  before_each(function()
    fixture.begin()
    input, directory = fixture.input, fixture.directory
  end)
  after_each(fixture.cleanup)

  -- The disk fills after the job has checked it, so the second record drops the first one's output.
  local FILL = 'if r.offset == 1 then require("sediment.core").reopen_stream(out, "/dev/full") end'
  local DROPPING = "on_record = function(r) " .. FILL ..
    " %s(out:write(r.value:rep(r.offset == 1 and 9000 or 1))) end"

  for _, mode in ipairs { "a", "w" } do
    it("keeps its state if it ignores a write that drops a buffer of the mode " .. mode, function()
      local counting = "commit_every = 1000, init = function() OUT = (OUT or 0) + 1 end, "
      local opening = ("local out = io.open(PATH, '%s')"):format(mode)
      local stats = assert(fixture.drain(write(opening, counting .. DROPPING:format "type")))
      assert.same({ 3, 1, "3" }, { committed(), rawget(_G, "OUT"), exported() })
      assert.matches("the job commits its record", stats.warnings[1])
    end)
  end

  it("keeps its state if a transient error follows such a write", function()
    local top_level = [[local out = io.open(PATH, 'w') OUT = (OUT or 0) + 1
      local function reject(is_written)
        if not is_written then error(require("sediment.base.transient").note "a full store") end
      end]]
    local fields = "on_record = function(r) if has_failed then return end " .. FILL ..
      " has_failed = r.offset == 1 reject(out:write(r.value:rep(has_failed and 9000 or 1))) end"
    assert(fixture.drain(write("local has_failed " .. top_level, fields)))
    assert.same({ 3, 1 }, { committed(), rawget(_G, "OUT") })
  end)

  for _, check in ipairs { "assert", "require_success" } do
    it("appends the earlier output if a write in " .. check .. " makes a dead letter", function()
      local top_level = [[local out = io.open(PATH, 'a') OUT = (OUT or 0) + 1
        local function require_success(is_written) assert(is_written, "no export") end]]
      local path = write(top_level, "dead_letter = 'dead', " .. DROPPING:format(check))
      assert.equal(1, assert(fixture.drain(path)).dead_letters)
      assert.same({ 3, 1, "13" }, { committed(), rawget(_G, "OUT"), exported() })
    end)
  end

  it("loses nothing if its popen drops a buffer", function()
    local calls = " assert(out:write(r.value)) io.popen('true'):close() end"
    local export = "on_record = function(r) " .. FILL .. calls
    assert(fixture.drain(write("local out = io.open(PATH, 'a')", export)))
    assert.same({ 3, "123" }, { committed(), exported() })
  end)

  it("warns if a module's popen drops a buffer", function()
    local calls = " _G.io.popen('true'):close() assert(out:write(r.value)) end"
    local export = "on_record = function(r) " .. FILL .. calls
    local stats = assert(fixture.drain(write("local out = io.open(PATH, 'a')", export)))
    assert.matches("the job commits its record", stats.warnings[1])
  end)

  it("restores the output of several records after a failed assertion", function()
    for n = 4, 6 do assert(input:append(nil, tostring(n))) end
    local export = "dead_letter = 'dead', on_record = function(r) " .. FILL:gsub("== 1", "== 4") ..
      " if r.offset == 4 then assert(out:flush()) end out:write(r.value) end"
    assert(fixture.drain(write("local out = io.open(PATH, 'a')", export)))
    assert.equal("12346", exported())
  end)

  it("is stopped after a loss if it has a command that a new run would start again", function()
    local top_level = "local out = io.open(PATH, 'a') OUT = io.popen('cat', 'w')"
    local rotate = "dead_letter = 'dead', on_record = function(r) " .. FILL ..
      " out:write(r.value) if r.offset == 1 then assert(out:close()) end end"
    fixture.fails("io", "would retry", write(top_level, rotate))
    assert.equal(0, committed())
    rawget(_G, "OUT"):close()
  end)

  for title, fields in pairs { ["without state"] = "", ["with tables"] = "tables = { n = {} }," } do
    it("has a job " .. title .. " continue if it ignores a write that drops a buffer", function()
      local path = write("local out = io.open(PATH, 'w')", fields .. DROPPING:format "type")
      local stats = assert(fixture.drain(path))
      assert.same({ 3, "3" }, { committed(), exported() })
      assert.matches("the job commits its record", stats.warnings[1])
    end)

    it("has a job " .. title .. " continue if that write was to a line buffer", function()
      local opening = "local out = io.open(PATH, 'w') out:setvbuf 'line'"
      assert(fixture.drain(write(opening, fields .. DROPPING:format "type")))
      assert.equal(3, committed())
    end)

    it("has a job " .. title .. " continue if that record has another error", function()
      local top_level = [[local out = io.open(PATH, 'w')
        local function reject(is_written) assert(is_written, "a bad record") end]]
      local rejecting = fields .. "dead_letter = 'dead', " .. DROPPING:format "reject"
      assert.equal(1, assert(fixture.drain(write(top_level, rejecting))).dead_letters)
    end)

    it("has a job " .. title .. " commit nothing if that write makes a dead letter", function()
      local asserting = fields .. "dead_letter = 'dead', " .. DROPPING:format "assert"
      fixture.fails("io", "would retry", write("local out = io.open(PATH, 'w')", asserting))
      assert.equal(0, committed())
    end)
  end

  -- Appends three more records once the script's command has ended. Returns the result of job:wait,
  -- the commit, and the number of warnings. `signal` is "default" or "ignore", for SIGPIPE.
  local function outlive_command(fields, signal)
    create_fifo() -- The command opens it once it has closed its input.
    local opening = "local out = io.popen('head -c 3 > /dev/null; exec <&- > ' .. PATH, 'w')"
    disk.write(directory .. "host.lua", ([[local store = assert(require("sediment").open %q)
      local job = assert(store:job %q)
      assert(job:wait())
      io.open(%q):read "*a"
      for _ = 1, 3 do assert(store:topic "t":append(nil, "x")) end
      print(job:wait(), store:group "g".offsets.t[0].offset, #job:stats().warnings)
      io.flush()]]):format(fixture.path, write(opening, fields), directory .. "out"))
    local command = "(env --%s-signal=PIPE %s '%shost.lua'; true) 2> /dev/null"
    local output = scripts.shell(command:format(signal, disk.lua(), directory))
    return (output:gsub("\t", " "):gsub("\n", ""))
  end

  it("continues with a warning and without SIGPIPE once its command has ended", function()
    assert.equal("true 6 1", outlive_command("tables = { n = {} }, " .. EXPORT, "default"))
  end)

  for title, fields in pairs {
    ["a line buffer"] = "on_record = function(r) out:setvbuf 'line' out:write(r.value, '\\n') end",
    ["dead letters"] = [[dead_letter = "dead", on_record = function(r)
      out:write(r.value:rep(r.offset == 4 and 9000 or 1)) assert(r.offset ~= 4) end]],
  } do
    it("continues once its command has ended, with " .. title, function()
      assert.matches("^true 6 ", outlive_command(fields, "ignore"))
    end)
  end

  for place, fields in pairs {
    on_record = "on_record = function(r) out:write(r.value) assert(out:flush()) end",
    on_commit = EXPORT .. ", on_commit = function() assert(out:flush()) end",
  } do
    it("learns from its own flush in " .. place .. " that its command has ended", function()
      assert.equal("nil 3 0", outlive_command(fields, "ignore"))
    end)
  end

  -- LuaJIT compiles the function, and compiled code does not see that its write has failed.
  for title, script in pairs {
    ["in a hot loop"] = {},
    ["with tables"] = { fields = "tables = { n = {} }," },
    ["with dead letters"] = { fields = "dead_letter = 'dead'," },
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
      assert.is_true(is_done and committed() == 900)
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

  it("commits no earlier record after it has failed on a write", function()
    local path = write("local out = io.open(PATH, 'w')", DROPPING:format "assert")
    fixture.fails("script", "No space", path)
    assert.equal(0, committed())
  end)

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

  it("commits no earlier record after an asserted close has met an I/O error", function()
    local rotate = [[on_record = function(r) out:write(r.value)
      if r.offset == 1 then assert(out:close()) end end]]
    local opening = "local out = io.open('/proc/self/mem', 'w')" -- Its address 0 is not mapped.
    fixture.fails("script", "Input/output", write(opening, rotate))
    assert.equal(0, committed())
  end)

  it("commits no earlier record after an asserted close has dropped its output", function()
    local rotate = "on_record = function(r) " .. FILL ..
      " out:write(r.value) if r.offset == 1 then assert(out:close()) end end"
    fixture.fails("script", "No space", write("local out = io.open(PATH, 'a')", rotate))
    assert.equal(0, committed())
  end)

  it("does not get back a file that it has removed after its failed write", function()
    fill_disk()
    local export = [[dead_letter = "dead", on_record = function(r)
      if OUT then return end
      OUT = io.open(PATH, "w") OUT:setvbuf "no"
      local is_written, message = OUT:write(r.value)
      if not is_written then os.remove(PATH) error(message) end
    end]]
    assert.equal(1, assert(fixture.drain(write("", export))).dead_letters)
    assert.is_nil((io.open(directory .. "out")))
  end)

  it("does not get back a file that its on_batch has removed after a failed write", function()
    fill_disk()
    local export = [[on_batch = function()
      if OUT then return end
      local out = io.open(PATH, "w") out:setvbuf "no"
      if not out:write "x" then OUT = os.remove(PATH) end
    end]]
    assert(start(write("", export)):wait(60000))
    assert.is_nil((io.open(directory .. "out")))
  end)

  it("continues with dead letters however many of its files have failed", function()
    for n = 4, 40 do assert(input:append(nil, tostring(n))) end
    fill_disk()
    local export = [[dead_letter = "dead", on_record = function(r)
      table.insert(OUT, (io.open(PATH, "w")))
      assert(OUT[#OUT]:write(r.value:rep(9000)))
    end]]
    assert.equal(40, assert(fixture.drain(write("OUT = {}", export))).dead_letters)
  end)

  it("may handle the failure of a file without a buffer", function()
    fill_disk()
    assert(start(write("local out = io.open(PATH, 'a') out:setvbuf 'no'", EXPORT)):wait())
    assert.equal(3, committed())
  end)
end)
