-- A stored partition and its snapshots have the count of key removals; see write_key_removal.lua.
local disk = require "disk"
local support = require "support"

for _, archive in ipairs(disk.fixtures "key-removal") do
  describe(archive, function()
    after_each(support.cleanup)

    it("resumes only from the snapshot that is newer than the removal", function()
      local directory = support.foreign()
      local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
      assert.equal(0, disk.run(extract:format(archive, directory)))
      local store = support.open(directory .. "store")
      assert.equal(3, require("sediment.core").removed_end(store:topic "t", 0))
      for name, note_code in pairs { before = "resync", after = false } do
        local rows = assert(store:table("t", { snapshot = name }))
        assert.same({ nil, "1" }, { rows:get "a", rows:get "b" })
        assert.equal(note_code, rows:stats().note_code or false)
      end
    end)
  end)
end
