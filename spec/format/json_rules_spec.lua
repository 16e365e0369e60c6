-- Every reader and every writer of JSON has the same rules.
local check = require "sediment.base.check"
local jobs = require "job.fixture"
local scripts = require "scripts"
local sediment = require "sediment"

local JSON, ID = { format = "json" }, "18446744073709551615"

local function nested(depth, inner) return ("["):rep(depth) .. inner .. ("]"):rep(depth) end

local function nested_value(depth)
  local value = {}
  for _ = 2, depth do value = { value } end
  return value
end

describe("JSON", function()
  local store, input

  before_each(function() store, input = jobs.begin { cleanup_policy = "compact" } end)
  after_each(jobs.cleanup)

  it("gives a table's arrays the mark of OpenResty's lua-cjson, if the program uses it", function()
    local before, resty = package.loaded.cjson, { array_mt = {} }
    finally(function() package.loaded.cjson = before end)
    package.loaded.cjson = resty
    assert(input:append("k", '{"roles":[]}'))
    for _, open in ipairs { store.table, store.kv } do
      local rows = assert(open(store, "t", JSON))
      assert.equal(resty.array_mt, getmetatable(rows:get("k").roles))
      assert(rows:put("k", rows:get "k"))
    end
    assert.equal('{"roles":[]}', select(3, input:records { reverse = true }()))
  end)

  local function drain(fields)
    fields.group, fields.format, fields.topics = "g", "json", not fields.views and { "t" } or nil
    local done, message = jobs.drain(fields)
    assert(done, message)
  end

  local function table_reader(options)
    return function() return (assert(store:table("t", options)):get "k") end
  end

  local READERS = {
    ["a kv"] = function() return (assert(store:kv("t", JSON)):get "k") end,
    ["an in-memory table"] = table_reader(JSON),
    ["a shared table"] = table_reader { format = "json", shared = true },
    ["a topic"] = function() return assert(input:record(0, 0, JSON)).value end,
    ["a task"] = function()
      assert(input:alter { format = "json" })
      local task, message = assert(store:queue("t", { group = "q" })):take()
      return assert(task, message).records[1].value
    end,
    ["a consumer"] = function()
      local consumer = assert(store:consumer { topics = { "t" }, format = "json" })
      return assert(consumer:poll())[1].value
    end,
    ["a job with a checkpoint"] = function()
      local value
      drain { checkpoint = true, on_record = function(record, state)
        value, state.kept = record.value, record.value
      end }
      return value
    end,
    ["a view"] = function()
      local value
      drain { views = { v = { from = "t", map = function(row) value = row end } } }
      return value
    end,
  }

  for name, read in pairs(READERS) do
    it("has long integers and invalid UTF-8 as strings in " .. name, function()
      assert(input:append("k", ('[%s,9007199254740993,"\255",null]'):format(ID)))
      local fitting = rawget(math, "type") and tonumber "9007199254740993" or "9007199254740993"
      assert.same({ ID, fitting, "\255", sediment.null }, read())
    end)

    it("can have 1000 levels in " .. name, function()
      assert(input:append("k", nested(1000, ID)))
      local value = read()
      for _ = 1, 1000 do value = value[1] end
      assert.equal(ID, value)
    end)

    it("cannot have more in " .. name, function()
      assert(input:append("k", nested(1001, "")))
      local ok, failure = pcall(read)
      assert.is_false(ok)
      assert.matches("at most 1000 levels of nesting", tostring(failure))
    end)
  end

  it("has the same limit in the format connect", function()
    local read = table_reader { format = "connect" }
    assert(input:append("k", nested(1000, ID)))
    assert.is_table(read())
    assert(input:append("k", nested(1001, "")))
    assert.has_error(read)
  end)

  it("has the same limit in the commands", function()
    for depth, expected in pairs { [1000] = 0, [1001] = 1 } do
      local key, options = "k" .. depth, { "--value-format=json", "--store=" .. jobs.path }
      assert(input:append(key, nested(depth, "")))
      local _, said, status = scripts.sediment("/", "get", "t", key, options[1], options[2])
      assert.equal(expected, math.min(status, 1), said)
    end
  end)

  local function put_into(method, options)
    return function(value) assert(assert(store[method](store, "t", options)):put("k", value)) end
  end

  local function in_job(fields, write)
    return function(value)
      assert(input:append("k", "1"))
      local script = check.copy_with(fields, "on_record", function(record, db)
        write(value, db, record)
      end)
      drain(script)
    end
  end

  local function in_view(declare)
    return function(value)
      assert(input:append("k", "1"))
      drain { views = { v = check.copy_with(declare(value), "from", "t") } }
    end
  end

  local WINDOWS = { w = { size_ms = 1000, grace_ms = 0, on_close = function() end } }
  local JOB_WRITERS = {
    ["a job's table"] = in_job({ dead_letter = "bad", tables = { out = JSON } },
      function(value, db) db.out:put("k", value) end),
    ["a job's topic"] = in_job({ dead_letter = "bad" },
      function(value) assert(store:topic("out", JSON)):append("k", value) end),
    ["a window"] = in_job({ dead_letter = "bad", windows = WINDOWS },
      function(value, db, record) db.w:add("k", record, function() return value end) end),
    ["a map"] = in_view(function(value) return { map = function() return value end } end),
    ["a reduce"] = in_view(function(value)
      local function collect(_, view) view:emit("all", 1) end
      return { collect = collect, reduce = function() return value end }
    end),
  }
  local WRITERS = {
    ["a kv"] = put_into("kv", JSON),
    ["an in-memory table"] = put_into("table", JSON),
    ["a shared table"] = put_into("table", { format = "json", shared = true }),
    ["a transaction"] = function(value)
      local state = assert(store:table("t", JSON))
      assert(store:transaction(function(tx) tx:put(state, "k", value) end))
    end,
    ["a topic"] = function(value) assert(assert(store:topic("out", JSON)):append("k", value)) end,
  }
  local REJECTED = {
    ["holes"] = { 1, nil, 3 }, ["not UTF-8"] = { "\255" }, ["rounded"] = { 2 ^ 60 },
    ["also has the member"] = { 1, n = 2 }, ["1000 levels"] = nested_value(1001),
  }

  for name, write in pairs(WRITERS) do
    it("rejects what would not read back in " .. name, function()
      write(nested_value(1000))
      for problem, value in pairs(REJECTED) do
        assert.error_matches(function() write(value) end, problem, 1, true)
      end
    end)
  end

  for name, write in pairs(JOB_WRITERS) do
    it("with holes stops the job at " .. name, function()
      assert.error_matches(function() write { 1, nil, 3 } end, "the array has holes")
      local dead_letters = store:topic "bad"
      assert.equal(0, dead_letters and dead_letters:latest() or 0)
      local memo = store:topic "v.memo" and store:kv "v.memo"
      assert.is_nil(memo and memo:range { prefix = "failed/" }() or nil)
    end)
  end

  for _, name in ipairs { "a job's table", "a job's topic", "a window" } do
    it("that is not UTF-8 fails only its record at " .. name, function()
      JOB_WRITERS[name] { "\255" }
      assert.equal(1, store:topic "bad":latest())
    end)
  end

  it("with holes uses up no attempt of a task", function()
    assert(input:append("k", "1"))
    local queue, out = assert(store:queue("t", { group = "q" })), assert(store:kv("out", JSON))
    local function work() out:put("k", { [2] = true }) end
    assert.error_matches(function() queue:work(work, { timeout_ms = 0 }) end, "holes")
    assert.equal(1, assert(queue:take()).attempt)
  end)

  it("fails a group of collect whose list would have too many levels", function()
    assert(input:append("k", "1"))
    local function collect(_, view) view:emit("all", nested_value(1000)) end
    local views = { v = { from = "t", collect = collect } }
    jobs.fails("script", "1000 levels", { group = "g", format = "json", views = views })
  end)
end)
