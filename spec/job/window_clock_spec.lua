-- Windows after the store's clock was ahead for a while.
local fixture = require "job.fixture"
local support = require "support"

local drain, words = fixture.drain, fixture.words
local MINUTE, YEAR = 60000, 365 * 86400000

describe("a window whose clock was ahead", function()
  local store, input, start

  before_each(function()
    store, input = fixture.begin { retention_ms = -1 }
    start = support.now - support.now % MINUTE + MINUTE
  end)
  after_each(fixture.cleanup)

  local function count(n, record) return (n or 0) + assert(tonumber(record.value)) end

  local function job(options, more)
    local window
    return fixture.script({
      dead_letter = "dead",
      init = function(_, own)
        local out = assert(own:topic("out", { retention_ms = -1 }))
        local late = assert(own:topic("late", { retention_ms = -1 }))
        local function minute(ms) return ("%d"):format(math.floor((ms - start) / MINUTE)) end
        local all = { size_ms = MINUTE, grace_ms = 0 }
        function all.on_close(_, n, from) assert(out:append(minute(from), n)) end
        function all.on_late(record, _, why) assert(late:append(minute(record.timestamp), why)) end
        for name, value in pairs(options or {}) do all[name] = value end
        window = assert(own:window("w", all))
      end,
      on_record = function(r) window:add(r.key, r, count) end,
    }, more)
  end

  -- Appends a record in each of those minutes, and runs the job after each.
  local function at(script, ...)
    for _, minute in ipairs { ... } do
      support.now = start + minute * MINUTE + 1
      assert(input:append("k", 1))
      assert(drain(script))
    end
  end

  for _, checkpoint in ipairs { false, true } do
    it(("counts the next records, and emits none twice (%s)"):format(checkpoint), function()
      at(job({}, { checkpoint = checkpoint }), 0, 1, 6, 7, 8, 1, 2, 2, 3, 5, 6, 7, 8, 9, 10)
      assert.equal("0=1 1=1 6=1 7=1 2=2 3=1 5=1 8=2 9=1", words "out")
      assert.equal("1=late 6=late 7=late", words "late")
    end)
  end

  it("counts them after a step of a year, and after a second step", function()
    local far = YEAR / MINUTE
    at(job(), 0, far, far + 1, 1, 2, far + 5, far + 6, 3, 4, 5)
    assert.equal(("0=1 %d=1 1=1 2=1 %d=1 %d=1 3=1 4=1"):format(far, far + 1, far + 5), words "out")
    assert.equal("", words "late")
  end)

  it("counts a record in those of its hopping windows that were not emitted", function()
    at(job { size_ms = 2 * MINUTE, step_ms = MINUTE }, 0, 10, 1, 2, 5)
    assert.equal("-1=1 0=1 1=2 2=1", words "out")
    assert.equal("1=late", words "late")
  end)

  it("counts records that it reads long after the correction, also past a failed one", function()
    at(job(), 0, 100, 101)
    for minute = 1, 4 do
      support.now = start + minute * MINUTE
      assert(input:append("k", "not a number") and input:append("k", 1))
    end
    support.now = start + 50 * MINUTE
    assert(drain(job()))
    assert.equal("0=1 100=1 1=1 2=1 3=1", words "out")
  end)

  it("closes them by idle_ms", function()
    local script = job { idle_ms = MINUTE }
    at(script, 0, 100, 2)
    support.now = start + 5 * MINUTE
    assert(drain(script))
    assert.equal("0=1 2=1", words "out")
  end)

  it("waits if release 0.4.0 has moved the watermark, and saved no emitted windows", function()
    at(job(), 0, 100)
    local windows = assert(store:kv "w")
    assert(windows:put("t", windows:get "t"))
    support.now = start + 2 * MINUTE
    assert(input:append("k", 1))
    assert.matches("the clock has stepped back.*%-%-from", (fixture.first_failure(job())))
    assert.same({ "0=1", "" }, { words "out", words "late" })
  end)

  it("continues by itself after the clock was behind for a moment", function()
    local script = job()
    at(script, 0, 1, 3, 4, 5, 6, 7, 8, 9)
    local running = assert(store:job(script))
    support.now = start + MINUTE / 2
    assert(input:append("k", 1))
    repeat assert(running:run(0)) until running:stats().state == "retrying"
    support.now = start + 10 * MINUTE
    assert(running:wait(60000))
    assert.equal(1, running:stats().late)
  end)
end)
