-- Edits rebuild views in place, and anyone can tell whether they are complete.
local Output = require "sediment.job.output"
local cjson = require "cjson"
local fixture = require "view.fixture"
local scripts = require "scripts"
local size_limits = require "sediment.job.output.size_limits"
local support = require "support"

local build, put, rows = fixture.build, fixture.put, fixture.rows

local ROWS = 1600 -- A slice of a rebuild has at most 1,000.
local TABLE_JOB, transact = size_limits.TABLE_JOB, Output.transact

local store, calls

local function ignore() end

local function key_of(i) return ("k%04d"):format(i) end

local function fill()
  local all = {}
  for i = 1, ROWS do all[key_of(i)] = i end
  put("rows", all)
end

local function times(factor)
  local function multiply(n)
    calls = calls + 1
    return n * factor
  end
  return fixture.script({ v = { from = "rows", map = multiply } }, tostring(factor))
end

-- Calls `f` after each commit of a job, of which a rebuild then has many.
local function after_commits(f)
  size_limits.TABLE_JOB = 5000
  function Output.transact(...)
    transact(...)
    f()
  end
end

-- Leaves the rebuild as a kill would, after some of its commits.
local function interrupt(script)
  local commits = 0
  after_commits(function()
    commits = commits + 1
    if commits == 4 then error("interrupted", 0) end
  end)
  assert.matches("interrupted", (select(2, fixture.drain(script))))
  size_limits.TABLE_JOB, Output.transact = TABLE_JOB, transact
end

local function changes(watcher)
  local keys = {}
  for key in function() return watcher:poll(0) end do keys[#keys + 1] = key end
  table.sort(keys)
  return table.concat(keys, " ")
end

local function begin() store, calls = fixture.begin(), 0 end

local function cleanup()
  size_limits.TABLE_JOB, Output.transact = TABLE_JOB, transact
  fixture.cleanup()
end

describe("a rebuild", function()
  before_each(begin)
  after_each(cleanup)

  it("never leaves a reader without a row, and handles records between its slices", function()
    fill()
    assert(fixture.drain(times(1)))
    local view, commits, is_overtaken = assert(store:kv("v", { format = "json" })), 0, false
    local job = assert(store:job(times(3)))
    after_commits(function()
      commits = commits + 1
      if commits == 2 then put("rows", { [key_of(ROWS)] = 0 }) end
      assert.equal(ROWS, view:count())
      if view:get(key_of(ROWS)) == 0 and view:get(key_of(ROWS - 1)) == ROWS - 1 then
        is_overtaken = true
      end
    end)
    assert(job:wait() and job:close())
    assert(is_overtaken, "the record has waited for the rebuild")
    assert.same({ 3, 3 * (ROWS - 1) }, { view:get(key_of(1)), (view:get(key_of(ROWS - 1))) })
  end)

  it("continues at its place in the next run", function()
    fill()
    assert(fixture.drain(times(1)))
    interrupt(times(3))
    local left = 0
    for key, n in pairs(rows "v") do
      if key == key_of(n) then left = left + 1 end
    end
    assert(left > 0 and left < ROWS)
    calls = 0
    assert(fixture.drain(times(3)).complete)
    assert(calls >= left and calls < ROWS, calls .. " calls")
    assert.equal(3 * ROWS, rows("v")[key_of(ROWS)])
  end)

  it("happens at each start only for a script without a file or a schema", function()
    put("rows", { a = 1 })
    local script, counts = times(2), {}
    for i = 1, 4 do
      calls, script.schema = 0, i <= 2 and "1" or nil
      assert(fixture.drain(script))
      counts[i] = calls
    end
    assert.same({ 1, 0, 1, 1 }, counts)
  end)

  it("follows an edit of the file, and one run finishes it with a chain of views", function()
    fill()
    for factor = 1, 2 do
      fixture.write_script(([[
        z = { from = "rows", map = function(n) return n * %d end },
        y = { from = "z", sum = function(n, view) view:emit(n %% 10, n) end },
        x = { from = "y", sum = function(total, view) view:emit("all", total.sum) end },
      ]]):format(factor))
      support.succeeded(fixture.sediment("run", "views.lua"))
      assert.equal(factor * ROWS * (ROWS + 1) / 2, rows("x").all.sum)
    end
    put("rows", { [key_of(1)] = false })
    put("z", { [key_of(2)] = 5 })
    local _, log = support.succeeded(fixture.sediment("run", "views.lua"))
    assert.not_matches("comparing", log)
    assert.equal(ROWS * (ROWS + 1) - 2, rows("x").all.sum)
  end)
end)

describe("a first build", function()
  after_each(fixture.cleanup)

  it("counts its rows, also those of an earlier run", function()
    local input, visits = fixture.begin():kv "rows", 0
    for i = 1, 2400 do assert(input:put(i, "1")) end
    local function count() visits = visits + 1 end
    local script = fixture.script({ v = { from = "rows", map = count } }, 1)
    for _ = 1, 2 do
      local job = assert(fixture.store:job(script))
      assert(job:run(0))
      assert.same({ "v", visits, 2400 }, { job.engine.run.views:progress() })
      assert(job:close())
    end
    fixture.write_script 'w = { from = "rows", map = type }'
    assert.matches("2,400 rows and", (select(2, fixture.sediment("run", "views.lua"))))
  end)
end)

describe("the scan of a key's many readers", function()
  before_each(begin)
  after_each(cleanup)

  it("lets other records pass, and runs again if the key changes meanwhile", function()
    fill()
    put("rates", { EUR = 1 })
    after_commits(ignore) -- A run takes the size of its commits when it opens.
    local job = assert(store:job(fixture.script { v = {
      from = "rows", with = { "rates" },
      map = function(n, view) return n == 0 and 0 or view:get("rates", "EUR") end,
    } }))
    assert(job:wait())
    local view, has_changed, is_overtaken = assert(store:kv "v"), false, false
    after_commits(function()
      local is_halfway = view:get(key_of(200)) ~= "1" and view:get(key_of(ROWS)) == "1"
      if is_halfway and view:get "new" then is_overtaken = true end
      if has_changed or not is_halfway then return end
      has_changed = true
      put("rates", { EUR = 3 })
      put("rows", { new = 0 })
    end)
    put("rates", { EUR = 2 })
    assert(job:wait() and job:wait() and job:close())
    assert(is_overtaken, "the record has waited for the scan")
    for key, rate in view:pairs() do assert(rate == (key == "new" and "0" or "3"), key) end
  end)

  it("also runs again if the job is interrupted after that change", function()
    fill()
    put("rates", { EUR = 1, USD = 1 })
    put("rows", { marker = 0 })
    local script = fixture.script({ v = {
      from = "rows", with = { "rates" },
      map = function(n, view) return view:get("rates", n == 0 and "USD" or "EUR") end,
    } }, 1)
    assert(fixture.drain(script))
    local view, has_changed = assert(store:kv "v"), false
    after_commits(function()
      if view:get "marker" == "3" then error("interrupted", 0) end
      if has_changed or view:get(key_of(200)) == "1" then return end
      has_changed = true
      put("rates", { EUR = 3 })
      put("rates", { USD = 3 }) -- The marker shows when the job has committed both records.
    end)
    put("rates", { EUR = 2 })
    assert.matches("interrupted", (select(2, fixture.drain(script))))
    assert.equal("2", (view:get(key_of(200))))
    size_limits.TABLE_JOB, Output.transact = TABLE_JOB, transact
    assert(fixture.drain(script))
    for key, rate in view:pairs() do assert(rate == "3", key) end
  end)
end)

describe("watchers and queues", function()
  before_each(begin)
  after_each(cleanup)

  it("see only the real changes of records and of an edit", function()
    local function below(most)
      return { v = { from = "rows", map = function(row) return row.n < most and row.n or nil end } }
    end
    put("rows", { a = { n = 1 }, b = { n = 2 }, c = { n = 3 }, d = { n = 4 } })
    build(below(3), "3")
    local watcher = assert(store:kv "v"):watch()
    local queue = assert(store:queue("v", { group = "q" }))
    assert(queue:ack(assert(queue:take { max = 10 })))
    put("rows", { a = { n = 1, other = true }, d = false, e = { n = 9 } })
    build(below(3), "3")
    assert.equal("", changes(watcher))
    build(below(4), "4")
    assert(fixture.drain(fixture.script(below(4), "4"), { from = "earliest" }))
    assert.equal("c", changes(watcher))
    local records = assert(queue:take { max = 10 }).records
    assert.same({ 1, "c", "3" }, { #records, records[1].key, records[1].value })
  end)

  it("see nothing of a rebuild on the other Lua", function()
    local row = { whole = 3, fraction = 0.1, large = 1e15, list = { 1.5, "é/" } }
    for i = 1, 20 do row["member" .. i] = { x = i, y = -i, z = i / 3 } end
    put("rows", { a = row, b = row })
    local path = fixture.write_script [[
      mapped = { from = "rows", map = function(row) return { row, row.whole / 1, 2 ^ 40 } end },
      indexed = { from = "rows", index = function(row, view)
        view:emit(row.whole / 1, row.fraction, row.large, row)
      end },
      summed = { from = "rows", sum = function(row, view) view:emit(row.whole / 1, row.large) end },
      collected = { from = "rows", collect = function(row, view) view:emit(row.large, row) end },
    ]]
    assert.equal(0, assert(fixture.drain(path)).failing_rows)
    local watchers = {}
    for _, name in ipairs { "mapped", "indexed", "summed", "collected" } do
      watchers[name] = assert(store:kv(name)):watch()
    end
    for _, lua in ipairs(fixture.LUAS) do
      local run = "%s -e 'os.exit(require \"sediment.command\" { \"run\", %q, \"--store\", %q, " ..
        "\"--from\", \"earliest\" })' 2>&1"
      assert.matches("comparing the views", scripts.shell(run:format(lua, path, fixture.path)))
      for name, watcher in pairs(watchers) do assert.equal("", changes(watcher), name) end
    end
  end)
end)

describe("whether views are complete", function()
  before_each(begin)
  after_each(cleanup)

  local function metric(name)
    return tonumber(store:metrics():match("\nsediment_job_" .. name .. '{group="g"} (%d+)'))
  end

  local function check_reports(complete, failing, text)
    local since = store:group "g".views.consistent_since
    local views =
      { complete = complete, ready = complete, failing_rows = failing, consistent_since = since }
    assert.same({ complete and 1 or 0, since or 0 }, { metric "ready", metric "consistent_since" })
    assert.same({ complete and 1 or 0, failing }, { metric "complete", metric "failing_rows" })
    local listing = fixture.sediment("groups"):gsub(" +job\n", "\n"):gsub("  failed: .*\n", "\n")
    assert.matches("views\ng +%d+ +[%d,]+ +" .. text .. "\n$", listing)
    assert.matches("\nviews: " .. text .. "\n", (fixture.sediment("groups", "g")))
    local listed = fixture.sediment("groups", "--json")
    for _, line in ipairs { listed, (fixture.sediment("groups", "g", "--json")) } do
      assert.same(views, cjson.decode(line).views)
    end
  end

  it("is in the metrics and in `sediment groups`, with the failing rows", function()
    fill()
    assert.is_nil(metric "complete")
    interrupt(times(1))
    check_reports(false, 0, "incomplete, not ready")
    put("rows", { bad = {}, worse = {} })
    fixture.fails("script", "row 'bad'", times(1))
    check_reports(true, 2, "complete, 2 failing rows, a view fails, consistent since commit %d+")
    assert(store:delete_topic "v")
    assert.equal(0, metric "complete")
  end)

  it("is in the stats of the leader, which is running meanwhile, and of a standby", function()
    local function summary(job)
      local stats = job:stats()
      return ("%s %s %d"):format(stats.state, tostring(stats.complete), stats.failing_rows)
    end
    fill()
    put("rows", { z = {} })
    after_commits(ignore)
    local leader, standby = assert(store:job(times(1))), assert(store:job(times(1)))
    local edited = assert(store:job(times(2)))
    assert(leader:run(0) and standby:run(0))
    assert.same({ "running false 0", "standby false 0" }, { summary(leader), summary(standby) })
    assert.equal(1, metric "running")
    for _, job in ipairs { leader, standby } do
      assert.matches("view v fails on row 'z'", (select(2, job:wait())))
    end
    assert(edited:run(0))
    assert.same({ "failed true 1", "standby true 1" }, { summary(leader), summary(standby) })
    assert.equal("standby false 1", summary(edited))
    assert(standby:close() and edited:close() and leader:close())
  end)

  it("is not reported for other jobs", function()
    put("rows", { a = 1 })
    local stats = assert(fixture.drain { group = "g", topics = { "rows" }, on_record = ignore })
    assert.same({}, { stats.complete, stats.failing_rows, (metric "complete") })
    assert.not_matches("views", (fixture.sediment "groups"))
  end)
end)
