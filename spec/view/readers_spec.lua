-- Every read of a table raises the error of a failing view. Nothing that reads the log does.
local fixture = require "view.fixture"
local jobs = require "job.fixture"
local scripts = require "scripts"
local sediment = require "sediment"

local raises = fixture.raises

local BAD_ROW = "row '62'"
local VIEWS = {
  cents = { from = "prices", map = function(price) return price * 100 end },
}

-- The keys are digits, so that the key format `hex` spells them differently.
local KINDS = {
  ["store:view"] = { "view" },
  ["a kv"] = { "kv" },
  ["a kv of JSON"] = { "kv", { format = "json" } },
  ["a kv with a key format"] = { "kv", { key_format = "hex" } },
  ["an in-memory table"] = { "table" },
  ["an in-memory table with a key format"] = { "table", { key_format = "hex" } },
  ["a shared table"] = { "table", { shared = true, ordered = true } },
  ["a shared table of JSON"] = { "table", { shared = true, ordered = true, format = "json" } },
}

local function keys_of(options)
  if options and options.key_format then return "3631", "3632" end
  return "61", "62"
end

local function count(iterator)
  local n = 0
  for _ in iterator do n = n + 1 end
  return n
end

local function break_row()
  fixture.put("prices", { ["62"] = "none" })
  fixture.build_failing(BAD_ROW, VIEWS, 1)
end

local function correct_row()
  fixture.put("prices", { ["62"] = 2 })
  fixture.build(VIEWS, 1)
end

-- Each of these reads could be wrong while the row fails.
local function doubtful_reads(tbl, bad, is_ordered)
  local reads = {
    function() return tbl:count() end,
    function() return count(tbl:pairs()) end,
  }
  for _, method in ipairs { "get", "entry", "record", "ttl" } do
    table.insert(reads, function() return tbl[method](tbl, bad) end)
  end
  if not is_ordered then return reads end
  table.insert(reads, function() return count(tbl:range {}) end)
  table.insert(reads, function() return tbl:floor(bad) end)
  table.insert(reads, function() return tbl:ceiling(bad) end)
  return reads
end

local function check_failing(tbl, good, bad, is_ordered)
  for _, read in ipairs(doubtful_reads(tbl, bad, is_ordered)) do raises(BAD_ROW, read) end
  assert.equal(100, tonumber(tbl:get(good)))
  assert.is_table(tbl:stats())
  assert(tbl:watch():close())
end

local function check_transaction(store, tbl, good, bad)
  local function run(key) return store:transaction(function(tx) return tx:get(tbl, key) end) end
  assert.equal(100, tonumber((select(2, run(good)))))
  local _, message, code = run(bad)
  assert.equal("script", code)
  assert.matches(BAD_ROW, message)
end

describe("a failing view", function()
  local store

  before_each(function()
    store = fixture.begin()
    fixture.put("prices", { ["61"] = 1, ["62"] = 2, ["63"] = 3 })
  end)
  after_each(fixture.cleanup)

  for name, kind in pairs(KINDS) do
    local method, options = kind[1], kind[2]
    local good, bad = keys_of(options)
    local is_shared = method ~= "table" or options and options.shared
    local function open(from) return (assert(from[method](from, "cents", options))) end

    it("raises in " .. name .. ", also of a read-only store, until it is corrected", function()
      fixture.build(VIEWS, 1)
      local readonly = assert(sediment.open(fixture.path, { readonly = true }))
      finally(function() readonly:close() end)
      local tables = { open(store), open(readonly) }
      break_row()
      table.insert(tables, open(store))
      for _, tbl in ipairs(tables) do check_failing(tbl, good, bad, is_shared) end
      check_transaction(store, tables[1], good, bad)
      correct_row()
      for _, tbl in ipairs(tables) do
        assert.same({ 200, 3 }, { tonumber(tbl:get(bad)), tbl:count() })
      end
    end)

    it("raises in " .. name .. " that was opened before the topic became a view", function()
      assert(store:kv "cents")
      local tables = {}
      for i = 1, 10 do tables[i] = open(store) end
      break_row()
      for i = 1, 9 do -- Each read is the first of its table.
        if not is_shared then assert(tables[i]:update()) end
        local read = doubtful_reads(tables[i], bad, is_shared)[i]
        if read then raises(BAD_ROW, read) end
      end
      check_transaction(store, tables[10], good, bad)
      check_failing(tables[10], good, bad, is_shared)
    end)

    it("ends a loop over " .. name, function()
      fixture.build(VIEWS, 1)
      local tbl = open(store)
      local iterator = tbl:pairs()
      assert(iterator())
      break_row()
      assert(tbl:update())
      raises(BAD_ROW, count, iterator)
    end)

    it("raises in " .. name .. " of a job, and ends its transactions", function()
      break_row()
      assert(assert(store:topic("t", {})):append("k", "v"))
      local tbl, job_store
      local script = jobs.script {
        group = "reader", dead_letter = "dead",
        init = function(_, given) job_store, tbl = given, open(given) end,
        on_record = function()
          if pcall(tbl.count, tbl) then return end
          check_failing(tbl, good, bad, is_shared)
          check_transaction(job_store, tbl, good, bad)
        end,
      }
      assert.matches(BAD_ROW, (jobs.first_failure(script)))
      correct_row()
      assert.equal(1, assert(jobs.drain(script)).records)
      assert.same({}, jobs.contents "dead")
    end)
  end

  it("ends a transaction that reads a range, also in a job", function()
    break_row()
    local function scan(from)
      local cents = assert(from:view "cents")
      return select(3, from:transaction(function(tx) return count(tx:range(cents)) end))
    end
    assert.equal("script", scan(store))
    assert(assert(store:topic("t", {})):append("k", "v"))
    local job_store, code
    jobs.first_failure(jobs.script {
      init = function(_, given) job_store = given end, group = "reader",
      on_record = function() code = scan(job_store) end,
    })
    assert.equal("script", code)
  end)

  it("raises in an index, and in a table that a watcher has updated", function()
    assert(store:kv "cents")
    local tbl = assert(store:table("cents", { index = { size = function(v) return #v end } }))
    local watcher = tbl:watch()
    break_row()
    assert(watcher:poll(0))
    raises(BAD_ROW, tbl.lookup, tbl, "size", 3)
    raises(BAD_ROW, tbl.count, tbl, "size", 3)
  end)

  for how, read in pairs {
    ["a read"] = function(cents) return cents:get "62" end,
    ["a transaction"] = function(cents)
      store:transaction(function(tx) tx:get(cents, "62") end)
    end,
  } do
    it("costs a task no attempt in " .. how, function()
      break_row()
      local cents, calls = assert(store:view "cents"), 0
      assert(assert(store:topic("tasks", {})):append("k", "v"))
      local queue = assert(store:queue("tasks", { group = "workers", attempts = 1 }))
      local function work()
        calls = calls + 1
        read(cents)
      end
      assert(queue:work(work, { timeout_ms = 0 }))
      assert.is_true(calls > 0)
      local stats = assert(queue:stats())
      assert.same({ 0, 1 }, { stats.dead_letters, stats.pending })
    end)
  end

  it("fails a table of a past state too", function()
    fixture.build(VIEWS, 1)
    break_row()
    local past = assert(store:table("cents", { at = { time = 2 ^ 42 } }))
    assert.error_matches(function() past:count() end, "view cents fails")
  end)

  it("fails the commands get and dump", function()
    break_row()
    for _, words in ipairs {
      { "get", "cents", "62" }, { "get", "cents", "3632", "--key-format", "hex" },
      { "dump", "cents" }, { "dump", "cents", "--prefix", "61" },
      { "dump", "cents", "--key-format", "hex" },
    } do
      local stdout, stderr, status = fixture.sediment(table.unpack(words))
      assert.same({ "", 1 }, { stdout, status })
      assert.matches(BAD_ROW, stderr)
    end
    assert.equal("100\n", (fixture.sediment("get", "cents", "61")))
    assert.equal("100\n", (fixture.sediment("get", "cents", "3631", "--key-format", "hex")))
  end)

  it("gives its log to consumers and watchers", function()
    fixture.build(VIEWS, 1)
    local watcher = assert(store:view "cents"):watch()
    local changed = {}
    local tbl = assert(store:table("cents", {
      on_change = function(key, value) changed[key] = value or false end,
    }))
    break_row()
    assert.same({ "62", nil }, { (watcher:poll(0)) })
    assert(tbl:update())
    assert.same({ ["61"] = "100", ["62"] = false, ["63"] = "300" }, changed)
    local consumer = assert(store:consumer { topics = { "cents" }, auto_offset_reset = "earliest" })
    assert.equal(4, #assert(consumer:poll { timeout_ms = 0 }))
    assert.matches("cents", assert(store:metrics()))
  end)

  it("gives its log to the commands that read no table", function()
    fixture.build(VIEWS, 1)
    break_row()
    local function run(...)
      local stdout, stderr, status = scripts.sediment(fixture.directory, ...)
      assert.equal(0, status, stderr)
      return stdout
    end
    local function on_view(command, ...) return run(command, "cents", "--store", "store", ...) end
    assert.matches("300", on_view "cat")
    assert.matches("200", on_view("get", "62", "--history"))
    on_view "explain"
    for _, command in ipairs { "topics", "metrics", "verify", "groups" } do
      run(command, "--store", "store")
    end
    run("copy", "store", "cents", "copy")
    assert.equal("61\t100\n63\t300\n", run("dump", "cents", "--store", "copy"))
    run("backup", "backup", "--store", "store")
    local _, stderr = scripts.sediment(fixture.directory, "dump", "cents", "--store", "backup")
    assert.matches(BAD_ROW, stderr)
    on_view("erase", "63")
  end)
end)
