-- What jobs save for their stops; see write_origins.lua.
local disk = require "disk"
local fixture = require "job.fixture"
local jobs = require "compat.origin_jobs"
local support = require "support"

local drain, fails, contents = fixture.drain, fixture.fails, fixture.contents

local EARLIEST = { from = "earliest" }

local function describe_fixture(archive)
  local store, input

  before_each(function()
    fixture.begin()
    local directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store")
    fixture.store, input = store, assert(store:topic "t")
  end)
  after_each(fixture.cleanup)

  it("knows the table that had rows before its job wrote it", function()
    fails("policy", "table 'loaded' had rows before", jobs.loaded(), EARLIEST)
    assert.same({ stock = "9", records = "2" }, contents "loaded")
  end)

  it("knows which table a hook has written", function()
    fails("policy", "on_tick or on_done has written to table 'days'", jobs.hooked(), EARLIEST)
    assert.equal(2, assert(drain(jobs.hooked(true), EARLIEST)).records)
  end)

  for _, name in ipairs { "current", "checkpointed" } do
    it("knows that the job '" .. name .. "' had caught up", function()
      assert(input:append("c", "1") and input:append("c", "2") and input:roll())
      assert(input:compact { force = true })
      fails("policy", "compaction has removed records of topic 't'", jobs[name]())
    end)
  end

  it("knows the table that may be older than the job's record", function()
    assert(input:append("w", "1") and drain(jobs.exempt(true)))
    assert.same({ k = "1" }, contents "added")
  end)

  it("has a table that is filled, and one that raises until its job has caught up", function()
    assert.is_true(assert(store:kv "loaded"):ready())
    local totals = assert(store:kv "refilling")
    assert.is_false(totals:ready())
    assert.matches("is incomplete", tostring(support.raised(totals.get, totals, "records")))
    assert(drain(jobs.refilling()))
    assert.same({ true, "2" }, { totals:ready(), (totals:get "records") })
  end)
end

for _, archive in ipairs(disk.fixtures "origins") do
  describe(archive, function() describe_fixture(archive) end)
end
