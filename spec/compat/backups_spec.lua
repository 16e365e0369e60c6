-- Stored backups remember whether their cleanup was resumed; see write_backups.lua.
local core = require "sediment.core"
local disk = require "disk"
local support = require "support"

for _, archive in ipairs(disk.fixtures "backups") do
  describe(archive, function()
    after_each(support.cleanup)

    for name, is_paused in pairs { store = false, paused = true, resumed = false } do
      it(("has the pause and the inherited retention of %s"):format(name), function()
        local directory = support.foreign()
        local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
        assert.equal(0, disk.run(extract:format(archive, directory)))
        local store = support.open(directory .. name)
        assert.equal(is_paused, core.store_status(store).is_paused)
        assert.same({ value = 604800000, source = "store" },
          store:topic("events"):describe()["retention.ms"])
      end)
    end
  end)
end
