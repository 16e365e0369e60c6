-- A job with open windows resumes from a stored fixture; see write_windows.lua.
local disk = require "disk"
local fixture = require "job.fixture"
local support = require "support"

local function describe_fixture(archive)
  local directory, store

  before_each(function()
    fixture.begin()
    directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    disk.add_grace(directory .. "totals.lua")
    store = support.open(directory .. "store")
    fixture.store = store
  end)
  after_each(fixture.cleanup)

  local function drain() return fixture.drain(dofile(directory .. "totals.lua")) end

  it("closes its open windows once", function()
    local sales = assert(store:topic "sales")
    assert(sales:append("a", 4, { timestamp = 170 }) and sales:append("a", 8, { timestamp = 250 }))
    local stats = assert(drain())
    assert.same({ 2, {} }, { stats.records, stats.warnings })
    assert.equal("a50=1 a100=7 a150=6", support.words(store:topic("totals"):records()))
  end)

  it("has the job's status, and knows its topics", function()
    assert.matches('sediment_job_records_total{group="totals"} 2', store:metrics())
    assert(store:delete_group "totals")
    assert.matches("offsets in topic 'sales' are gone", (select(2, drain())))
  end)
end

for _, archive in ipairs(disk.fixtures "windows") do
  describe(archive, function() describe_fixture(archive) end)
end
