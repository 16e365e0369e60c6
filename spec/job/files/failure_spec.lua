-- A job of store:job whose script's file fails outside `on_batch`.
local disk = require "disk"
local fixture = require "job.files.fixture"
local new_loop = require "lifecycle.loop"
local support = require "support"

local EXPORT, await_retry, committed = fixture.EXPORT, fixture.await_retry, fixture.committed
local exported, fill_disk, free_disk = fixture.exported, fixture.fill_disk, fixture.free_disk
local start, write = fixture.start, fixture.write

local APPENDING = "local out = io.open(PATH, 'a')"

describe("a script file of store:job whose output fails", function()
  local store, input

  before_each(function() store, input = fixture.begin() end)
  after_each(fixture.cleanup)

  local function dead_letters()
    local topic = store:topic "dead"
    return topic and topic:latest() or 0
  end

  local function resumes(job, expected)
    assert.matches("No space left.*nothing is committed", await_retry(job))
    assert.equal(0, committed())
    free_disk()
    assert(job:wait(60000))
    assert.same({ expected or "123", 3, 0 }, { exported(), committed(), dead_letters() })
  end

  local failing = {
    ["the job's flush"] = "out:write(r.value)",
    ["an ignored write"] = "out:setvbuf 'no' out:write(r.value)",
    ["an asserted write"] = "out:setvbuf 'no' assert(out:write(r.value))",
    ["a line"] = "out:setvbuf 'line' out:write(r.value) out:write '\\n'",
    ["a handled flush"] = "out:write(r.value) pcall(function() assert(out:flush()) end)",
    ["an asserted flush"] = "assert(out:write(r.value):flush())",
    ["an ignored close"] = "local f = io.open(PATH, 'a') f:write(r.value) f:close()",
    ["an asserted close"] = "local f = io.open(PATH, 'a') f:write(r.value) assert(io.close(f))",
    ["a returned close"] = "return io.open(PATH, 'a'):write(r.value):close()",
    ["a dropped file"] = "io.open(PATH, 'a'):write(r.value) collectgarbage()",
    ["a seek"] = "out:write(r.value) out:seek 'end'",
    ["a read"] = "local f = io.open(PATH, 'a+') f:write(r.value) f:read(1) f:close()",
    ["io.popen's flush"] = "out:write(r.value) io.popen 'true':close()",
    ["the default output"] = "io.output(out) io.write(r.value) io.flush() io.output(io.stdout)",
    ['a closed file of the mode "w"'] = "local f = io.open(PATH, r.offset == 0 and 'w' or 'a') " ..
      "f:write(r.value) assert(f:close())",
    ['a dropped file of the mode "w"'] = "local f = io.open(PATH, r.offset == 0 and 'w' or 'a') " ..
      "assert(f:write(r.value):flush())",
    ["a closed variable"] = _VERSION >= "Lua 5.4" and
      "local f <close> = io.open(PATH, 'a') f:write(r.value)" or nil,
  }
  for title, body in pairs(failing) do
    it("resumes from its last commit, without a dead letter, after " .. title, function()
      fill_disk()
      local fields = ("dead_letter = 'dead', on_record = function(r) %s end"):format(body)
      resumes(start(write(APPENDING, fields)), title == "a line" and "1\n2\n3\n")
    end)
  end

  it("resumes after a failure in on_commit", function()
    fill_disk()
    resumes(start(write(APPENDING .. " local text = ''", [[
      on_record = function(r) text = text .. r.value end,
      on_commit = function() assert(out:write(text):flush()) text = '' end]])))
  end)

  it("resumes after a failure in init", function()
    fill_disk()
    local init = "init = function() assert(out:write 'header;':flush()) end, "
    resumes(start(write(APPENDING, init .. EXPORT)), "header;123")
  end)

  it("resumes after a failure in a window's function", function()
    support.now = support.now + 1000
    assert(input:append(nil, "later"))
    fill_disk()
    local job = start(write(APPENDING, [[windows = { w = { size_ms = 1000, grace_ms = 0,
      on_close = function() assert(out:write 'closed':flush()) end } },
      on_record = function(r, state) state.w:add('k', r, function() return 1 end) end]]))
    assert.matches("nothing is committed", await_retry(job))
    free_disk()
    assert(job:wait(60000))
    assert.equal("closed", exported())
  end)

  it("counts each record once in a table", function()
    fill_disk()
    local job = start(write(APPENDING, [[tables = { counts = {} },
      on_record = function(r, state)
        state.counts:put('n', (state.counts:get 'n' or '') .. r.value) out:write(r.value) end]]))
    resumes(job)
    assert.equal("123", (store:kv("counts"):get "n"))
  end)

  it("notices a failed write in a hot loop", function()
    for _ = 4, 900 do assert(input:append(nil, "x")) end
    fill_disk()
    await_retry(start(write(APPENDING, [[on_record = function(r)
      out:write(("x"):rep(r.offset == 800 and 8192 or 0)) end]])))
    assert.is_true(committed() <= 800) -- A slow `run` commits the records that it has handled.
  end)

  for title, opening in pairs {
    ["a file"] = "io.open(PATH, 'w')", ["the default output"] = "io.output(PATH)",
    ["a pipe"] = "io.popen('true', 'w') os.execute 'sleep 0.1'",
  } do
    it(('stops if it has %s open in the mode "w"'):format(title), function()
      fill_disk()
      local job = start(write("local out = " .. opening, "dead_letter = 'dead', " .. EXPORT))
      io.output(io.stdout)
      local is_done, message, code = job:wait(60000)
      assert.matches('cannot resume.*open in the mode "w"; use the mode "a"', message)
      assert.same({ nil, "io", "failed" }, { is_done, code, job:stats().state })
      assert.same({ 0, 0 }, { committed(), dead_letters() })
    end)
  end

  for title, ending in pairs {
    asserted = "assert(pipe:write(r.value):close())", ignored = "pipe:write(r.value):close()",
    dropped = "pipe:write(r.value)", ["cut short"] = "assert(pipe:write(('x'):rep(1e6)))",
  } do
    it("stops at the record whose command fails, if that is " .. title, function()
      local job = start(write("", ([[dead_letter = 'dead', on_record = function(r)
        OUT = (OUT or '') .. r.value
        local pipe = io.popen(r.value == '2' and 'exit 7' or 'cat > /dev/null', 'w')
        %s end]]):format(ending)))
      assert.matches("that the script .*in record t%-0@1", (select(2, job:wait(3000))))
      assert.same({ "12", 1, 0 }, { rawget(_G, "OUT"), committed(), dead_letters() })
    end)
  end

  it("resumes from its last commit if a pipe fails that earlier records have used", function()
    local job = start(write("local pipe", [[on_record = function(r)
      pipe = pipe or io.popen('cat > /dev/null; exit 7', 'w')
      if r.value == '3' then pipe:close() end end]]))
    assert.matches("has ended with exit 7; nothing is committed", await_retry(job))
    assert.is_true(committed() < 3)
  end)

  it("stops at a write to a file that it has opened without a mode", function()
    disk.write(fixture.directory .. "out", "")
    local job = start(write("local out = io.open(PATH)", "dead_letter = 'dead', " .. EXPORT))
    assert.matches("not open for writing", (select(2, job:wait(2000))))
    assert.same({ "failed", 0, 0 }, { job:stats().state, committed(), dead_letters() })
  end)

  describe("in a new run", function()
    -- The first run commits two records, and then fails to write to another file.
    local function start_failing(top_level)
      return start(write(top_level, [[commit_every = 1, on_record = function(r)
        if r.offset == 2 and not OUT then
          OUT = true
          return io.open('/dev/full', 'a'):write 'x':close()
        end
        out:write(r.value) end]]))
    end

    it("does not empty a file that it has created and then appended to", function()
      local job = start_failing("io.open(PATH, 'w'):write 'head;':close() " .. APPENDING)
      assert.matches("would empty", (select(2, job:wait(60000))))
      assert.same({ "head;12", 2, "failed" }, { exported(), committed(), job:stats().state })
    end)

    it("resumes if it only creates a missing file, or rewrites a whole one", function()
      local job = start_failing([[io.open(PATH .. '.pid', 'w'):write '1':close()
        if not io.open(PATH) then io.open(PATH, 'w'):write 'head;':close() end ]] .. APPENDING)
      assert(job:wait(60000))
      assert.equal("head;123", exported())
    end)

    it("closes the files of the last run, under a scheduler too", function()
      fill_disk()
      local scheduler, turn = new_loop()
      function scheduler.log() end
      local script = write("local out OUT = OUT or setmetatable({}, { __mode = 'v' })", [[
        init = function() out = io.open(PATH, 'a') OUT.was_open, OUT[1] = OUT[1] ~= nil, out end,
        on_record = function() out:write 'x' end]])
      local job = assert(support.open(fixture.path, { scheduler = scheduler }):job(script))
      collectgarbage "stop"
      finally(function() collectgarbage "restart" end)
      repeat turn() until job:stats().state == "retrying"
      free_disk()
      repeat turn() until committed() == 3
      assert.is_false(rawget(_G, "OUT").was_open)
    end)

    it("does not empty an open file after another cause, as a later job may", function()
      local script = write("local out = io.open(PATH, 'w')", [[tables = {}, commit_every = 1,
        on_record = function(r)
          if r.offset == 2 and not OUT then
            OUT = true
            error(require("sediment.base.transient").note "an outage")
          end
          out:write(r.value) end]])
      local job = start(script)
      assert.matches("would empty", (select(2, job:wait(60000))))
      assert.equal("12", exported())
      job:close()
      assert(start(script):wait(60000))
      assert.equal("3", exported())
    end)
  end)

  it("is not stopped by the dead pipe of a job before it", function()
    local script = write([[local old = OUT
      OUT = io.popen(old and 'cat > /dev/null' or 'exit 1', 'w') os.execute 'sleep 0.1']],
      "on_record = function() if old then old:close() old = nil end OUT:write 'x' end")
    local first = start(script)
    assert.is_nil((first:wait(60000)))
    first:close()
    assert(start(script):wait(60000))
    assert(rawget(_G, "OUT"):close())
  end)

  it("may read from a command that fails", function()
    local reading = "on_record = function() OUT = { io.popen 'exit 1':close() } end"
    assert(start(write("", reading)):wait(60000))
    assert.same({ nil, "exit", 1 }, rawget(_G, "OUT"))
  end)

  it("still makes a dead letter of a record's own error", function()
    local job = start(write(APPENDING, [[dead_letter = 'dead',
      on_record = function(r) out:write(r.value ~= '2' and r.value or nil) end]]))
    assert(job:wait(60000))
    assert.same({ "13", 3, 1 }, { exported(), committed(), dead_letters() })
  end)

  it("commits no earlier record whose output fails when it stops at an error", function()
    fill_disk()
    local job = start(write(APPENDING, [[on_record = function(r)
      out:write(r.value) assert(r.value ~= '3', 'bad record') end]]))
    assert.is_nil((job:wait(60000)))
    assert.equal(0, committed())
  end)

  it("is not concerned by a file of the program", function()
    fill_disk()
    local own = assert(io.open(fixture.directory .. "out", "a"))
    rawset(_G, "OUT", own)
    assert(start(write("", "on_record = function(r) OUT:write(r.value) end")):wait(60000))
    assert.matches("No space", (select(2, own:close())))
  end)

  -- The host has the default action for both signals, which would end it.
  for title, case in pairs {
    SIGXFSZ = { "File too large", APPENDING, "ulimit -f 32768;" },
    SIGPIPE = { "Broken pipe", "local out = io.popen('true', 'w') os.execute 'sleep 0.1'", "" },
  } do
    for call, size in pairs { flush = 1, write = 100000 } do
      it(("raises no %s in a %s"):format(title, call), function()
        local directory = fixture.directory
        assert.equal(0, disk.run(("truncate -s 32M '%sout'"):format(directory)))
        local script = write(case[2], ("on_record = function() out:write(('x'):rep(%d)) end")
          :format(size))
        disk.write(directory .. "app.lua", ([[local store = assert(require("sediment").open %q)
          local job = assert(store:job %q)
          repeat job:run(1) until job:stats().error
          assert(job:stats().error:find %q)
          job:close()]]):format(fixture.path, script, case[1]))
        local command = "%s env --default-signal %s '%sapp.lua' 2> /dev/null"
        assert.equal(0, disk.run(command:format(case[3], disk.lua(), directory)))
        assert.equal(0, committed())
      end)
    end
  end
end)
