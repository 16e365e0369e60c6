-- What failed and unfinished edits of views stored in format 5. The archives have the scripts.
local disk = require "disk"
local logged = require "logged"
local releases = require "releases"
local scripts = require "scripts"
local support = require "support"

local EXTRACT = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"

-- The edit of "league" has moved a1 and a2 to new groups, and fails on b. The deletion of a2 is on
-- its way to `sizes`. The job "notes" has begun a correct edit, and a change of its group waits.
local function failed_edit(archive)
  after_each(support.cleanup)

  it("is readable until its rebuild, and then raises until the data is corrected", function()
    local directory, path = support.foreign(), package.path
    finally(function() package.path, package.loaded.league_rules = path, nil end)
    package.path = directory .. "?.lua;" .. path
    assert.equal(0, disk.run(EXTRACT:format(archive, directory)))
    local store = support.open(directory .. "store")
    local players, sizes = assert(store:kv "players"), assert(store:kv "sizes")
    assert.same({ complete = false, ready = true, failing_rows = 1 }, store:group "league".views)
    assert.equal(3, sizes:count())
    local log = logged(function()
      local job = assert(store:job(directory .. "league.lua"))
      assert(players:delete "a1")
      assert.equal("script", select(3, job:wait()))
      assert.matches("fails on row 'b'", tostring(select(2, pcall(sizes.count, sizes))))
      assert(players:put("b", '{"team":"BLUE","points":9}'))
      assert(job:wait() and job:close())
    end)
    assert.not_matches("has changed", table.concat(log))
    assert.same({ 1, "9" }, { sizes:count(), (sizes:get "blue") })

    local memo, job = assert(store:kv "all.memo"), assert(store:job(directory .. "notes.lua"))
    assert(memo:get "hall")
    logged(function() assert(job:wait() and job:close()) end)
    assert.same({ "1198" }, { store:kv "all":get "all", (memo:get "hall") })
  end)
end

-- The edit makes a map of the sum `points`, and the change of row a is tentative.
local function tentative_change(archive)
  after_each(support.cleanup)

  it("is finished by the next run", function()
    local directory = support.foreign()
    assert.equal(0, disk.run(EXTRACT:format(archive, directory)))
    local store = support.open(directory .. "store")
    local memo, doubled = assert(store:kv "points.memo"), assert(store:kv "doubled")
    assert.same({ "", "?", "24" }, { memo:get "k", memo:get "ua", (doubled:get "all") })
    for _, expected in ipairs { "an earlier release", "^$" } do
      local output, status = releases.sediment(scripts.root, directory, "run -q league.lua")
      assert.matches(expected, output)
      assert.equal(0, status)
      assert.same({ 2, "10", "14" }, { doubled:count(), doubled:get "a", (doubled:get "b") })
      assert.is_true(store:group "league".views.complete)
    end
    assert.is_nil(memo:get "k" or memo:get "ua")
  end)
end

for _, archive in ipairs(disk.fixtures "rejected") do
  describe("the failed edit in " .. archive, function() failed_edit(archive) end)
end

for _, archive in ipairs(disk.fixtures "tentative") do
  describe("the tentative change in " .. archive, function() tentative_change(archive) end)
end
