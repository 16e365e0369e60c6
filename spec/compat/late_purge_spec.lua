-- A stored partition and its commits have the count of late purges; see write_late_purge.lua.
local disk = require "disk"
local offsets = require "sediment.local.offsets"
local support = require "support"

local WRITTEN = 1700000000000 + 14 * 86400000

local function describe_fixture(archive)
  local store

  before_each(function()
    local directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store", { clock = function() return WRITTEN end })
  end)
  after_each(support.cleanup)

  -- Returns the group's next key, or the code of the failure.
  local function read_one(group)
    local consumer = assert(store:consumer { group = group, topics = { "t" } })
    local records, _, code = consumer:poll { max = 1 }
    return code or records[1].key
  end

  it("gives resync only to the group that has missed the late purge", function()
    assert.same({ "resync", "a" }, { read_one "before", read_one "after" })
  end)

  it("has idle commits", function()
    assert.is_true(offsets.of_group(store, "after"):get("t", 0).idle)
  end)
end

for _, archive in ipairs(disk.fixtures "late-purge") do
  describe(archive, function() describe_fixture(archive) end)
end
