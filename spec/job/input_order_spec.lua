-- A job that copies a table ends with its contents, also after added partitions and expiries.
local fixture = require "job.fixture"
local scripts = require "scripts"
local support = require "support"

local KEYS, HOUR = 20, 3600000
local store, input

local function copy(record, db)
  if not record.value then return db.copy:delete(record.key) end
  assert(db.copy:put(record.key, record.value))
end

local COPY = { group = "g", topics = { "t" }, tables = { copy = {} }, on_record = copy }

local function put_all(value)
  support.now = support.now + 1
  for i = 1, KEYS do assert(input:append("k" .. i, value)) end
end

local function count(values, wanted)
  local n = 0
  for _, value in pairs(values) do n = n + (value == wanted and 1 or 0) end
  return n
end

describe("a job with state whose input has gained partitions", function()
  local function grow()
    put_all "old"
    assert(input:alter { partitions = 3 })
    put_all "new"
  end

  before_each(function()
    store, input = fixture.begin { partitions = 2, cleanup_policy = "compact" }
  end)
  after_each(fixture.cleanup)

  it("ends with the latest values in its tables, without a warning", function()
    grow()
    assert.same({}, assert(fixture.drain(COPY)).warnings)
    assert.equal(KEYS, count(fixture.contents "copy", "new"))
  end)

  it("ends with them in its checkpoint", function()
    local last
    grow()
    assert(fixture.drain {
      group = "g", topics = { "t" }, checkpoint = true,
      on_record = function(record, state) state[record.key], last = record.value, state end,
    })
    assert.equal(KEYS, count(last, "new"))
  end)

  it("ends with them if that happens while it runs", function()
    put_all "first"
    local job = assert(store:job(COPY))
    assert(job:wait())
    grow()
    assert(job:wait() and job:close())
    assert.equal(KEYS, count(fixture.contents "copy", "new"))
    assert.equal(3 * KEYS, job:stats().records)
  end)
end)

describe("a short run", function()
  before_each(function() store, input = fixture.begin { cleanup_policy = "compact" } end)
  after_each(fixture.cleanup)

  local function run(...)
    local script = support.path() .. ".lua"
    local file = assert(io.open(script, "w"))
    assert(file:write [[return { topics = { "t" },
      on_record = function(r) print(r.key, r.value) end }]] and file:close())
    return { scripts.sediment("/", "run", script, "-q", "--store", fixture.path, ...) }
  end

  it("of a program deletes the keys that have expired before it", function()
    assert(input:append("a", "1", { ttl = "1h" }) and input:append("b", "2"))
    assert(fixture.drain(COPY))
    support.now = support.now + 2 * HOUR
    assert(fixture.drain(COPY))
    assert.same({ b = "2" }, fixture.contents "copy")
  end)

  it("of the command gets their tombstones, also without state", function()
    support.now = (os.time() - 7200) * 1000
    assert(input:append("a", "1", { ttl = "1h" }) and store:close())
    assert.same({ "a\t1\na\tnil\n", "", 0 }, run())
  end)

  it("writes none with --no-commit, or in a backup", function()
    support.now = (os.time() - 7200) * 1000
    local backup = support.path()
    assert(input:append("a", "1", { ttl = "1h" }) and store:backup(backup) and store:close())
    assert.same({ "a\t1\n", "", 0 }, run "--no-commit")
    assert.same({ "a\t1\n", "", 0 }, run("--store", backup))
  end)

  it("leaves them to the writers if its store is read-only", function()
    assert(input:append("a", "1", { ttl = "1h" }))
    support.now = support.now + 2 * HOUR
    local options = { store = support.open(fixture.path, { readonly = true }) }
    assert.is_nil(require("sediment.job.input.expiry").sweep({ reads = { "t" } }, options))
    assert.equal("a=1", fixture.words "t")
  end)
end)
