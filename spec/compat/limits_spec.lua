-- A stored store.max.bytes, and a former retention that derives nothing; see write_limits.lua.
local disk = require "disk"
local support = require "support"

for _, archive in ipairs(disk.fixtures "limits") do
  describe(archive, function()
    local store

    before_each(function()
      local directory = support.foreign()
      local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
      assert.equal(0, disk.run(extract:format(archive, directory)))
      store = support.open(directory .. "store")
    end)
    after_each(support.cleanup)

    it("has its limit, from which segments are derived", function()
      assert.equal(134217728, store:defaults()["store.max.bytes"])
      assert.same({ value = 2097152, source = "derived" },
        store:topic("capped"):describe()["segment.bytes"])
    end)

    it("derives nothing from the former retention until someone sets one", function()
      local topic = assert(store:topic "begun")
      assert(topic:alter { cleanup_policy = "delete" })
      assert.equal(604800000, topic:config()["retention.ms"])
      assert.same({ value = 604800000, source = "default" }, topic:describe()["segment.ms"])
      assert(store:set_defaults { retention_ms = "7d" })
      assert.same({ value = 151200000, source = "derived" }, topic:describe()["segment.ms"])
    end)
  end)
end
