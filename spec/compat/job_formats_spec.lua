-- The formats that a job's record saves of its inputs; see write_job_formats.lua.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

for _, archive in ipairs(disk.fixtures "decoded") do
  describe(archive, function()
    after_each(support.cleanup)

    it("has a job that resumes only with the formats of its last commit", function()
      local directory = support.foreign()
      local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
      assert.equal(0, disk.run(extract:format(archive, directory)))
      local store = support.open(directory .. "store")
      local rows = assert(store:topic "rows")
      local function run()
        return scripts.sediment(directory, "run", "job.lua", "--store", "store")
      end

      assert(rows:append(7, { n = 2 }) and rows:alter { key_format = "hex" })
      assert.matches("changed from int32 to hex", (select(2, run())))
      assert(rows:alter { key_format = "int32" })
      support.succeeded(run())
      assert.equal("3", assert(store:kv "sums"):get "7")
    end)
  end)
end
