-- A stored partition remembers the gap of a power failure; see write_crash_gap.lua.
local disk = require "disk"
local support = require "support"

for _, archive in ipairs(disk.fixtures "gap") do
  describe(archive, function()
    after_each(support.cleanup)

    it("lets a group continue whose commit is before the log start", function()
      local directory = support.foreign()
      local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
      assert.equal(0, disk.run(extract:format(archive, directory)))
      local store = support.open(directory .. "store")
      assert.is_true(store:group("g").offsets.t[0].offset < store:topic("t"):earliest())
      local consumer = assert(store:consumer { group = "g", topics = { "t" } })
      assert.equal("new", assert(consumer:poll())[1].key)
    end)
  end)
end
