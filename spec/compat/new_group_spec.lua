-- A stored commit has the purge floor under which its group began; see write_new_group.lua.
local disk = require "disk"
local support = require "support"

local WRITTEN = 1700000000000 + 2 * 86400000

local function describe_fixture(archive)
  local store

  before_each(function()
    local directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store", { clock = function() return WRITTEN end })
  end)
  after_each(support.cleanup)

  -- Runs a consumer for one record. Returns its key, or the code of the failure.
  local function read_one()
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    local records, _, code = consumer:poll { max = 1 }
    assert(consumer:commit() and consumer:close())
    return code or records[1].key
  end

  it("resumes below the purge floor", function()
    assert.same({ "b", "c", "d" }, { read_one(), read_one(), read_one() })
  end)
end

for _, archive in ipairs(disk.fixtures "newcomer") do
  describe(archive, function() describe_fixture(archive) end)
end
