-- on_batch under store:job: what a batch has, what its result means, and outages.
local disk = require "disk"
local fixture = require "job.fixture"
local scripts = require "scripts"
local support = require "support"

describe("a job with on_batch", function()
  local store, input, batches, answer, job

  local function fill(first, last, options)
    for n = first, last do assert(input:append("k" .. n, tostring(n), options)) end
  end

  local function on_batch(records)
    local values = {}
    for i, record in ipairs(records) do
      values[i] = type(record.value) == "table" and record.value.n or record.value
      record.value, records[i] = "edited", false
    end
    batches[#batches + 1] = table.concat(values, " ")
    return answer()
  end

  local function script(fields)
    fields = fields or {}
    fields.group, fields.topics, fields.on_batch = "g", { "t" }, fields.on_batch or on_batch
    return fields
  end

  local function start(fields)
    job = assert(store:job(script(fields)))
    return job
  end

  local function until_calls(count)
    for _ = 1, 5000 do
      if #batches >= count then return end
      assert(job:run(1))
    end
    error "the job makes no call"
  end

  local function committed(p)
    local commit = (store:group("g").offsets.t or {})[p or 0]
    return commit and commit.offset
  end

  local function command(name, ...)
    return support.succeeded(scripts.sediment(".", name, "--store", fixture.path, ...))
  end

  local function report()
    command("report", "-o", fixture.path .. ".html")
    return disk.read(fixture.path .. ".html")
  end

  local function down() return nil, "the sink is down" end

  before_each(function()
    store, input = fixture.begin()
    batches, answer, job = {}, function() end, nil
  end)

  after_each(function()
    if job then job:close() end
    fixture.cleanup()
  end)

  it("fills its batches up to the count and the size", function()
    fill(1, 5)
    assert(input:append(nil, ("x"):rep(400)))
    fill(6, 7)
    assert.equal(8, fixture.drain(script { batch = { max = 3, max_bytes = 400 } }).records)
    assert.same({ "1 2 3", "4 5", ("x"):rep(400), "6 7" }, batches)
  end)

  it("keeps the order of each partition, and the records' fields", function()
    assert(input:alter { partitions = 3 })
    for n = 1, 30 do fill(n, n, { partition = n % 3, headers = { { "h", tostring(n) } } }) end
    local next_offsets, calls = { [0] = 0, 0, 0 }, 0
    assert(fixture.drain(script { batch = { max = 7 }, on_batch = function(records)
      calls = calls + 1
      if calls % 2 == 1 then return false end
      for _, r in ipairs(records) do
        assert(r.topic == "t" and r.offset == next_offsets[r.partition] and r.timestamp > 0)
        assert(r.key == "k" .. r.value and r.headers[1][2] == r.value)
        next_offsets[r.partition] = r.offset + 1
      end
    end }))
    assert.same({ { [0] = 10, 10, 10 }, 10 }, { next_offsets, calls })
  end)

  it("merges by time", function()
    assert(input:alter { partitions = 2 })
    for n = 1, 6 do fill(n, n, { partition = n % 2, timestamp = support.now + n }) end
    assert(fixture.drain(script { order = "timestamp", idle_ms = 0, batch = { wait_ms = "1h" } }))
    assert.equal("1 2 3 4 5 6", table.concat(batches, " "))
    assert.same({ 3, 3 }, { committed(0), committed(1) })
  end)

  for title, f in pairs {
    ["an error"] = function() error "the sink is down" end, ["nil and a message"] = down,
    ["nil"] = function() return nil end, ["false"] = function() return false end,
    ["a table as the reason"] = function() return false, {} end,
  } do
    it("sends the same records again after " .. title, function()
      fill(1, 2)
      answer = f
      start { batch = { max = 3, wait_ms = "1h" } }
      until_calls(1)
      fill(3, 5)
      until_calls(3)
      assert.same({ "retrying", 0 }, { job:stats().state, committed() })
      assert.is_true(job:stats().lag >= 2)
      answer = function() return true end
      assert(job:wait(60000))
      assert.equal("3 4 5", table.remove(batches))
      for _, batch in ipairs(batches) do assert.equal("1 2", batch) end
      assert.same({ "running", 5, 5 }, { job:stats().state, committed(), job:stats().records })
    end)
  end

  for _, result in ipairs { 500, 200, "ok", { status = 500 } } do
    it("fails without a commit or a repeat after the result " .. type(result), function()
      fill(1, 2)
      answer = function() return result end
      fixture.fails("script", "has returned .*; return nothing or true", script())
      assert.same({ { "1 2" }, 0 }, { batches, committed() })
    end)
  end

  it("decodes the records anew for each call, and sets aside those that do not fit", function()
    for value in ('{"n":1} broken {"n":3}'):gmatch "%S+" do assert(input:append(nil, value)) end
    answer = function() return #batches > 1 end
    assert(fixture.drain(script { format = "json", dead_letter = "dead" }))
    assert.same({ "1 3", "1 3" }, batches)
    assert.equal(1, store:topic("dead"):latest())
  end)

  it("keeps filling a batch across calls of run, and leaves it to the next run", function()
    assert(start { batch = { wait_ms = "1h" } }:wait())
    for n = 1, 3 do
      fill(n, n)
      assert(job:run(0))
    end
    assert(job:close())
    assert.same({ {}, 0 }, { batches, committed() })
    assert(fixture.drain(script()))
    assert.same({ "1 2 3" }, batches)
  end)

  it("sends a short batch by the clock", function()
    assert(start { batch = { wait_ms = 5 } }:wait())
    fill(1, 1)
    until_calls(1)
    assert.same({ "1" }, batches)
  end)

  it("reports what retention has deleted during an outage, after a restart too", function()
    assert(input:alter { partitions = 2 })
    fill(1, 4, { partition = 0 })
    fill(5, 8, { partition = 1 })
    answer = down
    start { batch = { max = 1 } }
    until_calls(1)
    assert(input:alter { partitions = 3 })
    fill(9, 12, { partition = 2 })
    until_calls(#batches + 2)
    assert(job:close())
    for p = 0, 2 do assert(input:delete_records(3, p)) end
    answer = function() end
    local warnings = table.concat(fixture.drain(script()).warnings, "\n")
    for p = 0, 2 do assert.matches(("t%%-%d: offsets 0 to 2 were deleted"):format(p), warnings) end
  end)

  for _, order in ipairs { false, "timestamp" } do
    it("sends no record after a newer one of another member, order " .. tostring(order), function()
      assert(input:alter { partitions = 2 })
      for n = 1, 8 do fill(n, n, { partition = n % 2 }) end
      local sent, is_down = { [0] = {}, {} }, true
      start { order = order or nil, idle_ms = order and 0 or nil, on_batch = function(records)
        if is_down then return false end
        for _, r in ipairs(records) do table.insert(sent[r.partition], r.offset) end
      end }
      repeat assert(job:run(1)) until job:stats().state == "retrying"
      local other = assert(store:consumer { group = "g", topics = { "t" } })
      local records = {}
      for _ = 1, 5000 do
        assert(job:run(1))
        records = assert(other:poll())
        if records[1] then break end
      end
      for _, r in ipairs(records) do table.insert(sent[r.partition], r.offset) end
      assert(other:commit() and other:close())
      is_down = false
      assert(job:wait(60000))
      assert.same({ { [0] = { 0, 1, 2, 3 }, { 0, 1, 2, 3 } }, 4 }, { sent, job:stats().records })
    end)
  end

  it("ends with the newest records if another member overtakes what `order` has read", function()
    assert(input:alter { partitions = 2 })
    fill(1, 4, { partition = 0, timestamp = support.now - 10 })
    fill(5, 6, { partition = 1 })
    local last, has_joined = {}, false
    start { order = "timestamp", idle_ms = 0, batch = { max = 2 }, on_batch = function(records)
      for _, r in ipairs(records) do last[r.partition] = r.offset end
      if has_joined then return end
      has_joined = true
      fill(7, 8, { partition = 1 })
      local other = assert(store:consumer { group = "g", topics = { "t" } })
      for _, r in ipairs(assert(other:poll())) do last[r.partition] = r.offset end
      assert(other:commit() and other:close())
    end }
    assert(job:wait(60000))
    assert(job:wait(60000)) -- The first call has not waited for the added records.
    assert.same({ [0] = 3, 3 }, last)
  end)

  it("commits nothing whose append_async to another store has failed", function()
    local out = support.topic { max_message_bytes = 100 }
    fill(1, 1)
    fixture.fails("too_large", "append_async failed", script { on_batch = function()
      out:append_async(nil, ("x"):rep(200))
    end })
    assert.equal(0, committed())
  end)

  it("resumes on a compacted topic whose tombstones were purged before it began", function()
    assert(input:alter { cleanup_policy = "compact" })
    fill(1, 3)
    assert(input:append("k2", nil))
    support.purge(input)
    answer = down
    fixture.first_failure(script())
    answer = function() end
    assert(fixture.drain(script()))
    assert.equal("1 3", batches[#batches])
  end)

  it("logs the first error, the latest once a minute, and the end", function()
    fill(1, 1)
    answer = function() return nil, "attempt " .. #batches .. "\nof many" end
    start()
    until_calls(3)
    support.now = support.now + 59000
    until_calls(#batches + 1)
    local latest = #batches + 1
    support.now = support.now + 1000
    until_calls(latest + 2)
    answer = function() end
    assert(job:wait(60000))
    local logged = {}
    for n in fixture.log:gmatch "attempt (%d+) of many" do logged[#logged + 1] = tonumber(n) end
    assert.same({ 1, latest }, logged)
    assert.matches("resumed\n$", fixture.log)
  end)

  it("shows its latest error in sediment groups and the report, until it has passed", function()
    assert(input:append("secret", "1"))
    answer = function() return nil, "status 503 <b>" end
    start()
    until_calls(1)
    assert.matches("\ng +1 +1 +retrying: .*status 503 <b>", (command "groups"))
    assert.matches("job: retrying: .*status 503 <b>", (command("groups", "g")))
    assert.matches('"state":"retrying"', (command("groups", "g", "--json")), 1, true)
    local page = report()
    assert.matches("status 503 &lt;b&gt;", page, 1, true)
    assert.not_matches("secret", page)
    answer = function() end
    assert(job:wait(60000))
    assert.not_matches("503", command "groups" .. command("groups", "g"))
    assert.not_matches("status 503", report())
  end)

  it("rejects wrong limits, and the fields that need single records", function()
    for pattern, fields in pairs {
      ["max: an integer"] = { batch = { max = 0 } },
      ["unknown field 'wait'"] = { batch = { wait = 1 } },
      ["max_bytes: a size"] = { batch = { max_bytes = "1s" } },
      ["wait_ms: a duration"] = { batch = { wait_ms = -1 } },
      ["table expected"] = { batch = 5 }, ["on_batch: function"] = { on_batch = 1 },
      ["'on_record'"] = { on_record = print }, ["'tables'"] = { tables = {} },
      ["'commit_every'"] = { commit_every = false }, ["dead_letter: with"] = { dead_letter = "d" },
    } do
      assert.matches(pattern, support.raised(store.job, store, script(fields)), 1, true)
    end
    local without = { group = "g", topics = { "t" }, on_record = print, batch = {} }
    assert.matches("requires on_batch", support.raised(store.job, store, without))
  end)
end)
