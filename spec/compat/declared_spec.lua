-- Jobs that declare their tables and windows resume from a released store; see write_declared.lua.
local disk = require "disk"
local jobs = require "job.fixture"
local support = require "support"

local WRITTEN, MINUTE = 1700000060000, 60000

local function describe_fixture(archive)
  local directory, store, now

  before_each(function()
    jobs.begin()
    directory, now = support.foreign(), WRITTEN
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    disk.add_grace(directory .. "minutes.lua")
    store = support.open(directory .. "store", { clock = function() return now end })
    jobs.store = store
  end)
  after_each(jobs.cleanup)

  it("continues its tables without a warning", function()
    assert.same({ red = "7", blue = "101" }, jobs.contents "teams")
    local stats = assert(jobs.drain(directory .. "teams.lua"))
    assert.same({ 2, {}, "" }, { stats.records, stats.warnings, jobs.log })
    assert.same({ red = "0", blue = "208" }, jobs.contents "teams")
    assert.equal([[di={"team":"blue"}]], jobs.words "broken")
  end)

  it("closes its open windows once", function()
    now = now + MINUTE
    assert(store:topic("visits"):append("c", "1"))
    local stats = assert(jobs.drain(directory .. "minutes.lua"))
    assert.same({ 2, {}, "" }, { stats.records, stats.warnings, jobs.log })
    assert.same({ a = "3", b = "1" }, jobs.contents "counts")
  end)

  it("empties the tables that the release has written when a job starts again", function()
    local script = dofile(directory .. "teams.lua")
    script.schema = 2
    function script.on_record(_, db) assert(db.teams:incr("records", 1, { init = 0 })) end
    assert(jobs.drain(script))
    assert.same({ records = "6" }, jobs.contents "teams")
    assert.same({}, jobs.contents "counted")
    assert.same({ blue = "100" }, jobs.contents "bonus")
  end)
end

for _, archive in ipairs(disk.fixtures "declared") do
  describe(archive, function() describe_fixture(archive) end)
end
