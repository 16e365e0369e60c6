-- What a job's commits say of its summary row; see write_summary.lua.
local disk = require "disk"
local releases = require "releases"
local scripts = require "scripts"
local support = require "support"

local directory, store, users

local function run() return (releases.sediment(scripts.root, directory, "run -q count.lua")) end

local function miss_deletions()
  assert(users:append("a", nil) and users:append("b", nil) and users:append("d", "x"))
  for _ = 1, 3 do
    support.now = support.now + 60000
    assert(users:roll() and users:compact())
  end
end

local function summaries() return support.words(assert(store:topic "summary"):records()) end

local function cases(archive)
  before_each(function()
    directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store")
    users = assert(store:topic "users")
  end)
  after_each(support.cleanup)

  it("lets its job start again after a missed deletion", function()
    assert(users:append("e", "x"))
    assert.equal("", run())
    miss_deletions()
    assert.matches("starting again", run())
    assert.equal("users=3 users=4 users=3", summaries())
  end)
end

for _, archive in ipairs(disk.fixtures "summary") do
  describe("the summary row in " .. archive, function() cases(archive) end)
end
