-- What a job does after a failure whose cause can pass.
local exhaust = require "exhaust"
local fixture = require "job.fixture"
local scripts = require "scripts"
local service = require "sediment.scheduler.service"
local support = require "support"

local LARGE = ("x"):rep(100000) -- It bypasses the append buffer, so a full disk rejects it.
local store, input, out, restore

local function fill(words)
  for word in words:gmatch "%S+" do assert(input:append(word, word)) end
end

local function end_shortage()
  if restore then restore() end
  restore = nil
end

local function keys(name)
  local list = {}
  for _, key in assert(store:topic(name)):records() do list[#list + 1] = key end
  return table.concat(list, " ")
end

local function count_lines(pattern) return select(2, fixture.log:gsub(pattern, "")) end

-- Lets the job fail several times, and then recover.
local function outlast(job)
  local ok, raised = pcall(function()
    service.blocked_ms = 50
    assert(not job:wait(), "the job has not failed")
  end)
  local stats = job:stats()
  end_shortage()
  assert(ok, raised)
  assert.equal("retrying", stats.state)
  assert.matches('sediment_retrying{work="job"} 1', store:metrics())
  assert(job:wait(60000))
  assert.same({ "running", 0 }, { job:stats().state, job:stats().dead_letters })
  assert.same({ 1, 1 }, { count_lines "; retrying\n", count_lines ": resumed\n" })
  assert.matches('sediment_retrying{work="job"} 0', store:metrics())
end

local function plain(fields)
  local script = { group = "g", topics = { "t" } }
  for name, value in pairs(fields) do script[name] = value end
  return assert(store:job(script))
end

-- Returns a function that begins a shortage at its first call.
local function once(shortage)
  local is_done
  return function()
    if not is_done then is_done, restore = true, shortage() end
  end
end

describe("after a transient failure", function()
  before_each(function()
    store, input = fixture.begin()
    out = assert(store:topic("out", {}))
  end)
  after_each(function()
    end_shortage()
    fixture.cleanup()
  end)

  for _, checkpoint in ipairs { false, true } do
    for name, shortage in pairs { disk = exhaust.disk, descriptors = exhaust.descriptors } do
      local title = "an exactly-once job with checkpoint = %s outlasts a shortage of %s"
      it(title:format(tostring(checkpoint), name), function()
        fill "a b c"
        local begin_shortage, own, topics = once(shortage), nil, {}
        local job = assert(store:job(fixture.script {
          checkpoint = checkpoint, dead_letter = "dead",
          init = function(_, given) own = given end,
          on_record = function(r)
            if r.key == "b" then begin_shortage() end
            topics[r.key] = topics[r.key] or assert(own:topic(r.key, {})) -- It outlives a restart.
            assert(topics[r.key]:append(r.key, "v"))
          end,
        }))
        outlast(job)
        assert.same({ "a", "b", "c", 3 }, { keys "a", keys "b", keys "c", job:stats().records })
      end)
    end
  end

  it("a job with tables repeats the records of a commit that conflicts", function()
    fill "a a b"
    local outer, counts, resets = assert(store:kv "counts"), nil, 3
    local stats = assert(fixture.drain(fixture.script {
      init = function(_, own) counts = assert(own:kv "counts") end,
      on_record = function(r)
        assert(counts:incr(r.key, 1, { init = 0 }))
        if r.key == "b" and resets > 0 then
          resets = resets - 1
          assert(support.aside(outer, "put", "a", 100))
        end
      end,
    }))
    assert.same({ "102", "1", 3 }, { outer:get "a", (outer:get "b"), stats.records })
    assert.same({ 1, 1 }, { count_lines "; retrying\n", count_lines ": resumed\n" })
  end)

  it("a job applies `from` once, even if that start has failed", function()
    fill "a b"
    local own
    local script = fixture.script {
      init = function(_, given) own = assert(given:topic "out") end,
      on_record = function(r) assert(own:append(r.key, "v")) end,
    }
    assert(fixture.drain(script))
    local begin_shortage, init = once(exhaust.disk), script.init
    function script.init(...)
      init(...)
      begin_shortage()
    end
    outlast(assert(store:job(script, { from = 1 })))
    assert.equal("a b b", keys "out")
  end)

  it("an exactly-once job does not commit without a write that it has not checked", function()
    fill "a"
    local counts = assert(store:kv "counts")
    assert(counts:put("a", 1) and store:topic("counts"):roll())
    local own, is_first = nil, true
    assert(fixture.drain(fixture.script {
      init = function(_, given) own = given end,
      on_record = function(r)
        counts = assert(own:kv "counts")
        if is_first then
          is_first = false
          local other = assert(store:topic "counts")
          assert(support.aside(other, "append", "a", 5) and other:roll())
          restore = exhaust.descriptors()
        end
        counts:incr(r.key, 1)
        end_shortage()
      end,
    }))
    assert.equal("6", (store:kv("counts"):get "a"))
  end)

  it("an exactly-once job repeats a tick whose output was not committed", function()
    local begin_shortage, own = once(exhaust.disk), nil
    local job = assert(store:job(fixture.script {
      tick_ms = 1, on_record = function() end,
      init = function(_, given) own = assert(given:topic "out") end,
      on_tick = function()
        begin_shortage()
        assert(own:append("tick", "v"))
      end,
    }))
    repeat assert(job:run(5)) until job:stats().state == "retrying"
    outlast(job)
    assert.matches("tick", keys "out")
  end)

  it("a job that keeps beginning again holds no more descriptors", function()
    fill "a"
    local outer, counts, starts, seen = assert(store:kv "counts"), nil, 0, {}
    collectgarbage "stop"
    finally(function() collectgarbage "restart" end)
    assert(fixture.drain(fixture.script {
      init = function(_, own)
        starts, counts = starts + 1, assert(own:table("counts", { shared = true }))
        seen[starts] = 0
        for _ in require("lfs").dir "/proc/self/fd" do seen[starts] = seen[starts] + 1 end
      end,
      on_record = function()
        assert(counts:incr("a", 1, { init = 0 }))
        if starts < 12 then assert(support.aside(outer, "put", "a", 0)) end
      end,
    }))
    assert.equal(seen[4], seen[12])
  end)

  it("a job without a checkpoint or tables repeats only one record", function()
    fill "a b c"
    local begin_shortage, sent, total = once(exhaust.disk), {}, nil
    local job = plain {
      dead_letter = "dead",
      on_record = function(r, state)
        if r.key == "b" then begin_shortage() end
        assert(out:append(r.key, LARGE))
        sent[#sent + 1], state.count = r.key, (state.count or 0) + 1
      end,
      on_done = function(state) total = state.count end,
    }
    outlast(job)
    assert(job:close())
    assert.same({ "a b c", "a b c", 3 }, { table.concat(sent, " "), keys "out", total })
  end)

  it("a job repeats a failed commit before it handles another record", function()
    fill "a b c"
    local begin_shortage, sent = once(exhaust.disk), {}
    local job = plain {
      commit_every = 1, on_record = function(r) sent[#sent + 1] = r.key end,
      on_commit = function()
        begin_shortage()
        assert(out:append(sent[#sent], LARGE))
      end,
    }
    outlast(job)
    assert.equal("a b c", table.concat(sent, " "))
    assert.matches("^a a? ?b c", keys "out")
  end)

  it("a job repeats only the append_async that has failed", function()
    fill "a b c"
    local begin_shortage, sent = once(exhaust.disk), {}
    outlast(plain {
      dead_letter = "dead",
      on_record = function(r)
        if r.key == "b" then begin_shortage() end
        sent[#sent + 1] = r.key
        out:append_async(r.key, LARGE)
      end,
    })
    assert.same({ "a b c", "a b c" }, { table.concat(sent, " "), keys "out" })
    assert(store:close())
  end)

  it("a job goes back to its commit if that append would overtake another", function()
    fill "a"
    local is_first = true
    assert(fixture.drain { group = "g", topics = { "t" }, on_record = function()
      restore = is_first and exhaust.disk() or nil
      out:append_async("first", LARGE)
      is_first = end_shortage()
      out:append_async("second", "v")
    end })
    assert.equal("second first second", keys "out")
    assert(store:close())
  end)

  it("closing a job commits the records that it has handled", function()
    fill "a b"
    local begin_shortage, sent = once(exhaust.disk), {}
    local script = { group = "g", topics = { "t" }, on_record = function(r)
      if r.key == "b" then begin_shortage() end
      assert(out:append(r.key, LARGE))
      sent[#sent + 1] = r.key
    end }
    local job = assert(store:job(script))
    service.blocked_ms = 0
    local _, message, code = job:wait()
    end_shortage()
    assert.same({ "script", true }, { code, job:close() }, message)
    assert.matches('sediment_retrying{work="job"} 0', store:metrics())
    assert(fixture.drain(script))
    assert.equal("a b", table.concat(sent, " "))
  end)

  it("another process sees that a job retries", function()
    fill "a"
    local begin_shortage = once(exhaust.disk)
    local job = plain { on_record = function()
      begin_shortage()
      assert(out:append("k", LARGE))
    end }
    service.blocked_ms = 0
    job:wait()
    end_shortage()
    local function metrics() return scripts.sediment(".", "metrics", "--store", fixture.path) end
    assert.matches('sediment_retrying{work="job"} 1', (metrics()))
    assert(job:wait(60000))
    assert.matches('sediment_retrying{work="job"} 0', (metrics()))
  end)

  it("a job keeps its state if it cannot read another process's change of the topics", function()
    local total
    local job = plain {
      on_record = function(_, state) state.count = (state.count or 0) + 1 end,
      on_done = function(state) total = state.count end,
    }
    fill "a"
    assert(job:wait())
    fill "b"
    support.succeeded(scripts.sediment(".", "topics", "new", "--create", "--store", fixture.path))
    restore = exhaust.descriptors()
    repeat assert(job:run(0)) until job:stats().state == "retrying"
    outlast(job)
    assert(job:close())
    assert.equal(2, total)
  end)

  it("a job continues after the memory has run out", function()
    fill "a"
    local calls = 0
    local stats = assert(fixture.drain { group = "g", topics = { "t" }, dead_letter = "dead",
      on_record = function()
        calls = calls + 1
        if calls > 1 then return end_shortage() end
        restore = exhaust.memory()
        out:append("k", ("x"):rep(1024 * 1024 * 1024))
      end,
    })
    assert.same({ 2, 0 }, { calls, stats.dead_letters })
  end)
end)

describe("a lasting failure", function()
  before_each(function()
    store, input = fixture.begin()
    out = assert(store:topic("out", {}))
  end)
  after_each(fixture.cleanup)

  it("includes a condition that does not hold", function()
    fill "a"
    local seen = assert(store:kv "seen")
    assert(seen:put("a", 1))
    fixture.fails("script", "exists", { group = "g", topics = { "t" }, on_record = function(r)
      assert(seen:add(r.key, 2))
    end })
    assert.no_matches("retrying", fixture.log)
  end)

  it("is logged without control characters, but returned as it was raised", function()
    local text = "\27[2J\r\194\155 \195\169"
    fill "a"
    local _, message = fixture.drain { group = "g", topics = { "t" },
      on_record = function() error(text, 0) end,
    }
    assert.matches(text, message, 1, true)
    assert.matches("\\x1b[2J\\r\\xc2\\x9b \195\169", fixture.log, 1, true)
  end)

  it("includes a record that quotes a transient one", function()
    local free = exhaust.disk()
    local _, message = out:append("k", LARGE)
    free()
    assert(input:append("k", (assert(message))))
    local stats = assert(fixture.drain { group = "g", topics = { "t" }, dead_letter = "dead",
      on_record = function(r) error(r.value, 0) end,
    })
    assert.equal(1, stats.dead_letters)
  end)

  for _, text in ipairs { "not enough memory", "not enough memory for the image" } do
    local function raise() error(text, 0) end

    it(("includes the text '%s', wherever the script raises it"):format(text), function()
      fill "a"
      for _, name in ipairs { "init", "on_record", "on_commit" } do
        local script = fixture.script({ on_record = function() end }, { [name] = raise })
        fixture.fails("script", text, script)
      end
      fixture.fails("io", text, { group = "g", topics = { "t" }, on_record = function()
        out:append_async("k", "v", { on_done = raise })
      end })
      local script = fixture.script { group = "h", dead_letter = "dead", on_record = raise }
      assert.equal(1, assert(fixture.drain(script)).dead_letters)
      assert.no_matches("retrying", fixture.log)
    end)
  end

  it("includes a record that quotes what an earlier one has handled", function()
    fill "a b c d e f g"
    local message
    local script = { group = "g", topics = { "t" }, on_record = function(r)
      if r.key == "g" then error(message, 0) end
      local free = exhaust.disk()
      message = select(2, out:append("k", LARGE))
      free()
      return true
    end }
    fixture.fails("script", "in record t%-0@6", script)
    assert.no_matches("retrying", fixture.log)
  end)

  it("commits no record whose buffered output a failed write may have dropped", function()
    fill "a b"
    local script = { group = "g", topics = { "t" }, on_commit = function() end }
    function script.on_record(r) assert(r.key == "a", "the write has failed") end
    fixture.fails("script", "delivered again", script)
    assert.is_nil(((store:group "g" or { offsets = {} }).offsets.t))
  end)

  it("includes the script's own append_async, but not the program's", function()
    local too_large = ("x"):rep(2 * 1024 * 1024)
    local job = plain { on_record = function(r)
      if r.key == "bad" then coroutine.wrap(out.append_async)(out, "k", too_large) end
    end }
    assert(job:wait())
    out:append_async("k", too_large)
    out:append_async("k", too_large, { on_done = function() error "unrelated" end })
    fill "a"
    assert(job:wait())
    assert.matches("an on_done of the program has raised an error: .*unrelated", fixture.log)
    fill "bad"
    assert.equal("too_large", select(3, job:wait()))
    assert.equal("failed", job:stats().state)
    assert.matches("2 appends failed", select(2, store:close()))
    support.damaged()
  end)
end)
