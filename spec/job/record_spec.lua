-- What a job with tables saves: its record in __sediment_jobs, and the partitions that have moved.
local JobRecord = require "sediment.job.commit.job_record"
local disk = require "disk"
local errors = require "sediment.base.errors"
local fixture = require "job.fixture"
local offsets = require "sediment.local.offsets"
local positions = require "sediment.admin.groups.positions"
local scripts = require "scripts"
local support = require "support"
local waits = require "sediment.local.waits"

local drain, fails, contents = fixture.drain, fixture.fails, fixture.contents
local store, input, counts

local function counter(more)
  return fixture.script({
    init = function(_, own) counts = assert(own:kv "counts") end,
    on_record = function(r) assert(counts:incr(r.key, 1, { init = 0 })) end,
  }, more)
end

local function clear()
  for key in counts:pairs() do assert(counts:delete(key)) end
end

local function append(p) assert(input:append("k" .. p, "v", { partition = p })) end

local function count_keys(name, pattern)
  local topic, count = assert(store:topic(name)), 0
  for p = 0, topic:partitions() - 1 do
    for _, key in topic:records { partition = p } do
      if key:find(pattern) then count = count + 1 end
    end
  end
  return count
end

local function records() return count_keys("__sediment_jobs", "^job/g$") end
local function commits() return count_keys("__consumer_offsets", "^%z\1") end

describe("a job with tables", function()
  before_each(function() store, input = fixture.begin { partitions = 4, retention_ms = -1 } end)
  after_each(fixture.cleanup)

  it("commits and flushes only what has moved, and writes its record once", function()
    append(0)
    assert(drain(counter()))
    local before, flush, flushed = commits(), waits.flush, {}
    finally(function() waits.flush = flush end)
    function waits.flush(topic, p)
      flushed[#flushed + 1] = p
      return flush(topic, p)
    end
    append(1)
    local job = assert(store:job(counter()))
    assert(job:wait())
    append(3)
    assert(job:wait() and job:close())
    assert.same({ 2, { 1, 3 }, 1 }, { commits() - before, flushed, records() })
    assert.equal(0, drain(counter()).records)
  end)

  it("commits the partitions that are added while it runs", function()
    local job = assert(store:job(counter { order = "timestamp", idle_ms = 0 }))
    assert(job:wait() and input:alter { partitions = 7 })
    append(6)
    assert(job:wait() and job:close())
    local group = offsets.of_group(store, "g")
    assert.equal(0, group:all().t[5].offset)
    assert(group:forget { t = { group:all().t[5] } })
    fails("policy", "are gone", counter())
  end)

  it("continues with its tables as they are after a seek of all its partitions", function()
    append(0)
    append(0)
    assert(drain(counter()))
    positions.seek(store, "g", "latest", { topics = { "t" } })
    assert(store:delete_topic "counts")
    append(0)
    assert(drain(counter { schema = 2 }))
    assert.equal(1, assert(store:kv "counts"):count())
    fails("policy", "schema has changed", counter { schema = 3 })
  end)

  describe("whose input has been deleted", function()
    local script

    before_each(function()
      script = counter { on_reset = clear }
      append(0)
      append(1)
      assert(drain(script))
      assert(input:delete_records(1, 0) and input:delete_records(1, 1))
      append(1)
    end)

    local function keys_after(...)
      for _, to in ipairs { ... } do positions.seek(store, "g", to, { topics = { "t" } }) end
      assert(drain(script))
      return assert(store:kv "counts"):count()
    end

    it("keeps its tables after a seek to the end, which is also the start", function()
      assert(input:delete_records(2, 1))
      assert.equal(2, keys_after "latest")
    end)

    it("keeps them after a seek to a time that moves no partition backward", function()
      assert.equal(2, keys_after({ time = 0 }, { time = 0 }))
      assert.equal(2, tonumber((assert(store:kv "counts"):get "k1")))
    end)

    it("keeps them if retention has passed the offset of a forward seek", function()
      append(1)
      positions.seek(store, "g", 2, { topics = { "t" }, partition = 1 })
      assert(input:delete_records(3, 1))
      fixture.fails("policy", "offsets 2 to 2 were deleted", script)
      assert(drain(script, { keep_state = true }))
      assert.equal(2, keys_after())
    end)

    it("keeps them after a seek to the end of partitions without a commit", function()
      assert(input:delete_records(2, 1) and input:alter { partitions = 5 })
      assert.equal(2, keys_after "latest")
      assert(store:delete_group "g")
      assert.equal(2, keys_after "latest")
    end)

    it("keeps them after a seek to a time with an added partition", function()
      assert(input:alter { partitions = 5 })
      assert.equal(2, keys_after { time = 0 })
    end)

    it("keeps them after a seek of only one partition to its start", function()
      positions.seek(store, "g", "earliest", { topics = { "t" }, partition = 1 })
      assert.equal(2, keys_after())
    end)

    it("starts again after a seek to the earliest offsets, but only with force", function()
      for _, to in ipairs { "latest", "earliest", { time = 0 } } do
        positions.seek(store, "g", to, { topics = { "t" } })
      end
      fixture.fails("policy", "to the log start, but the log cannot rebuild", script)
      assert.equal(2, assert(store:kv "counts"):count())
      assert(drain(script, { force = true }))
      assert.equal(1, keys_after())
    end)
  end)

  it("identifies any number of tables", function()
    local names = {}
    for i = 1, 12 do names[i] = ("x"):rep(200) .. i end
    local script = counter { init = function(_, own)
      counts = assert(own:kv "counts")
      for _, name in ipairs(names) do assert(assert(own:kv(name)):put("k", 1)) end
    end }
    assert.same({}, drain(script).warnings)
    assert(store:delete_topic(names[9]))
    fails("policy", "x9', which has some of the job's state", script)
  end)

  it("continues with a warning if its record is gone, and still notices a new schema", function()
    append(2)
    assert(drain(counter()) and store:delete_topic "__sediment_jobs")
    fails("policy", "schema has changed", counter { schema = 2 })
    append(2)
    assert.matches("record in topic __sediment_jobs is gone", drain(counter()).warnings[1])
    assert.same({ {}, { k2 = "2" } }, { drain(counter()).warnings, contents "counts" })
  end)

  it("notices a deleted table although its record is gone too", function()
    append(2)
    assert(drain(counter()))
    append(1)
    assert(drain(counter()))
    assert(store:delete_topic "__sediment_jobs" and store:delete_topic "counts")
    fails("policy", "'counts'.*recreated", counter())
    assert(drain(counter { on_reset = clear }))
    assert.same({ k1 = "1", k2 = "1" }, contents "counts")
  end)

  it("leaves no idle partition with a commit that asks for on_reset again", function()
    local script = counter { on_reset = clear }
    append(0)
    assert(drain(script))
    assert(drain(script, { from = "earliest" }))
    local found = 0
    for _, commit in pairs(store:group("g").offsets.t) do
      assert.no_matches("resetting", commit.metadata)
      found = found + 1
    end
    assert.equal(4, found)
  end)

  it("keeps the record's words in its commits while it may not write the record", function()
    local write = JobRecord.write
    finally(function() JobRecord.write = write end)
    function JobRecord.write(_, _, update)
      if update.value then errors.fail("unauthorized", "no access") end
    end
    append(1)
    assert.matches("without access to topic __sediment_jobs", drain(counter()).warnings[1])
    fails("policy", "schema has changed", counter { schema = 2 })
    assert(store:delete_topic "counts")
    fails("policy", "'counts'.*recreated", counter())
    assert(drain(counter { on_reset = clear }))
    JobRecord.write = write
    assert.same({ {}, 1 }, { drain(counter()).warnings, records() })
    assert.same({ k1 = "1" }, contents "counts")
  end)

  it("hands over to a checkpoint with what its idle partitions were not told", function()
    append(0)
    local job = assert(store:job(counter { on_record = type }))
    assert(job:wait() and job:close())
    append(1)
    assert(drain(counter()))
    assert.equal(0, drain(counter { checkpoint = true }).records)
    assert.same({ k1 = "1" }, contents "counts")
  end)

  it("has its output topics listed by erase, which leaves its commits alone", function()
    assert(input:alter { cleanup_policy = "compact" } and input:append("a", "v"))
    assert(drain(counter()))
    assert.same({ "counts" }, assert(input:erase { "a" }).output_topics)
    assert.no_matches("erased", store:group("g").offsets.t[0].metadata)
  end)

  it("loads no module of checkpoints", function()
    append(0)
    local directory = support.foreign()
    disk.write(directory .. "s.lua", [[
      local window
      return {
        topics = { "t" }, exactly_once = true, checkpoint = false,
        init = function(_, own)
          window = own:window("w", { size_ms = "1d", grace_ms = 0, on_close = type })
        end,
        on_record = function(r) window:add(r.key, r, function() return 1 end) end,
        on_done = function()
          for name in pairs(package.loaded) do print(name) end
        end,
      }]])
    local loaded = support.succeeded(
      scripts.sediment(directory, "run", "s.lua", "--store", fixture.path))
    assert.matches("sediment.job.commit.table_job", loaded)
    assert.no_matches("sediment.job.checkpoint", loaded)
  end)

  for _, checkpoint in ipairs { false, true } do
    it("commits nothing in a recreated input, with checkpoint " .. tostring(checkpoint), function()
      assert(assert(store:topic("single", {})):append("k", "v"))
      local script = counter { topics = { "single" }, on_reset = clear, checkpoint = checkpoint }
      local job = assert(store:job(script))
      assert(job:wait() and store:delete_topic "single" and store:topic("single", {}))
      assert.equal("unknown_topic", select(3, job:close()))
      fails("policy", "recreated", script)
      assert.same({ k = "1" }, contents "counts")
    end)
  end

  it("stops with the code that its on_corrupt raises", function()
    append(0)
    assert(input:roll())
    support.damaged()
    local segment = fixture.path .. "/t-0/" .. disk.log(0)
    disk.write(segment, disk.read(segment):sub(1, -3) .. "??")
    local function on_corrupt() error { code = "mine", message = "no skipping" } end
    fails("mine", "no skipping", counter { on_corrupt = on_corrupt })
  end)

  it("spreads the batches without a key of its short runs", function()
    local real, out = assert(store:topic("out", { partitions = 4 })), nil
    local script = counter {
      init = function(_, own) out = assert(own:topic "out") end,
      on_record = function() assert(out:append_batch { { value = "v" } }) end,
    }
    for runs = 1, 30 do
      append(0)
      assert(drain(script))
      local longest = math.max(real:latest(0), real:latest(1), real:latest(2), (real:latest(3)))
      if longest < runs then return end
    end
    error "every run has used the same partition"
  end)
end)
