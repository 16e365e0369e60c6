-- Windows over topics that mirrors fill from a cluster. kafka/mirror_target_spec.lua has real ones.
local disk = require "disk"
local fixture = require "job.fixture"
local mirrored = require "mirrored"
local scripts = require "scripts"
local support = require "support"

local MINUTE = 60000
local WAITS = "wait for mirror 'edge' of topic 't';[^\n]* 'edge.status'"

describe("the windows over a mirror's target", function()
  local store, start

  local function report(...) mirrored.report(store, "t", ...) end

  local function append(name, p, ...)
    for _, minute in ipairs { ... } do
      local options = { partition = p, timestamp = start + minute * MINUTE }
      assert(store:topic(name):append("k", "", options))
    end
  end

  local function counts(idle_ms, topics)
    assert(fixture.drain(mirrored.script(topics or { "t" }, start, idle_ms)))
    return fixture.words "minute_counts"
  end

  before_each(function()
    store = fixture.begin { retention_ms = -1, partitions = 2 }
    start = support.now - support.now % MINUTE + MINUTE
    support.now = start + 1
    append("t", 0, 0)
    report(true)
    support.now = start + 10 * MINUTE
  end)
  after_each(fixture.cleanup)

  it("wait for the end of its pass, also if it restarts", function()
    append("t", 0, 1, 2, 3)
    assert.equal("", counts())
    report(false)
    assert.equal("", counts())
    append("t", 1, 0, 1)
    assert.equal("0=2", counts())
    report(true)
    assert.equal("0=2 1=2 2=1", counts())
  end)

  it("are closed by the clock only up to its last complete pass", function()
    assert.equal("", counts(1000))
    support.now = support.now + MINUTE
    assert.equal("", counts(1000))
    for _, changes in ipairs { { lag = 5 }, { state = "retrying", error = "cut off" } } do
      report(true, changes)
      assert.equal("", counts(1000))
    end
    report(true)
    assert.equal("0=1", counts(1000))
  end)

  it("are not closed by the newer records of another input", function()
    assert(store:topic("other", { retention_ms = -1 }))
    append("other", 0, 1, 2)
    assert.equal("", counts(nil, { "t", "other" }))
    append("t", 1, 0, 1)
    report(true)
    assert.equal("0=2 1=2", counts(nil, { "t", "other" }))
  end)

  it("wait for a partition that it has added to the only one", function()
    assert(store:topic("grown", { retention_ms = -1 }))
    mirrored.report(store, "grown", true)
    local script = mirrored.script({ "grown" }, start)
    script.order, script.idle_ms = nil, nil
    local job = assert(store:job(script))
    assert(job:wait() and store:topic("grown", { partitions = 2 }))
    append("grown", 0, 0, 1)
    assert(job:wait() and job:close())
    assert.equal("", fixture.words "minute_counts")
  end)

  it("do not wait for its old name", function()
    append("t", 0, 1)
    report(true, { name = "renamed" })
    assert.equal("0=1", counts())
  end)

  it("name the mirror once after a minute, and continue when it is retired", function()
    report(false, { state = "retrying", error = "cut off" })
    append("t", 0, 1, 2)
    local job = assert(store:job(mirrored.script({ "t" }, start)))
    repeat assert(job:run(10)) until job:stats().records == 1
    assert.equal("timeout", select(3, job:wait(300)))
    assert.equal("", fixture.log)
    support.now = support.now + MINUTE
    for _ = 1, 3 do assert(job:run(10)) end
    assert.equal(1, select(2, fixture.log:gsub(WAITS, "")))
    assert(store:delete_group "edge.status")
    assert(job:wait(60000) and job:close())
    assert.equal("0=1 1=1", fixture.words "minute_counts")
  end)

  -- Returns its messages.
  local function run_once()
    local directory = fixture.path:match "^(.*)/"
    local text = ('package.path = %q .. package.path; return require("mirrored").script({"t"}, 0)')
    disk.write(directory .. "/job.lua", text:format(scripts.root .. "/spec/support/?.lua;"))
    local _, said, status = scripts.sediment(directory, "run", "job.lua", "--store", "store")
    assert.same({ 0, "" }, { status, fixture.words "minute_counts" })
    return said
  end

  it("let a single run end, and name the mirror", function()
    append("t", 0, 1, 2)
    assert.matches(WAITS, run_once())
  end)

  it("let a single run name a finished copy at once, but only if a record waits", function()
    local recently = (os.time() + 3600) * 1000 -- The command has the real clock.
    report(true, { success_ms = recently })
    assert.not_matches("mirror", run_once())
    append("t", 0, 1, 2)
    assert.equal(1, select(2, run_once():gsub(WAITS, "")))
    report(false, { success_ms = recently, state = "running" })
    assert.not_matches("mirror", run_once())
  end)

  it("ignore a status of release 0.6.0", function()
    local consumer = assert(store:consumer { group = "edge.status", topics = { "t" } })
    local metadata = "mirror 1 name=edge role=target peer=kafka://b%20t state=stopped lag=7"
    assert(consumer:commit { t = { [0] = { offset = 0, metadata = metadata } } })
    assert(consumer:close())
    append("t", 0, 1, 2)
    assert.equal("0=1 1=1", counts())
  end)
end)
