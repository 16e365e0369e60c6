-- Stored commits tell compaction whether a queue needs every record; see write_queue_holds.lua.
local disk = require "disk"
local support = require "support"

local function describe_fixture(archive)
  local store

  before_each(function()
    local directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store", { clock = function() return 1700000001000 end })
  end)
  after_each(support.cleanup)

  local function left(name)
    local topic, count = assert(store:topic(name)), 0
    assert(topic:compact { force = true })
    for _ in topic:records() do count = count + 1 end
    return count
  end

  it("keeps the tasks of a queue", function() assert.equal(3, left "every") end)

  it("compacts under a queue with `latest`, once its commits say so", function()
    local has_tag = not archive:find "^tasks%-5"
    assert.equal(has_tag and 1 or 3, left "latest")
    assert(assert(store:queue("latest", { group = "g" })):close())
    assert.equal(1, left "latest")
  end)
end

for _, archive in ipairs(disk.fixtures "tasks") do
  describe(archive, function() describe_fixture(archive) end)
end
