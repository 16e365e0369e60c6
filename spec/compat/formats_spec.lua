-- Declared formats, and the digest that a view's memo saves of them; see write_formats.lua.
local disk = require "disk"
local logged = require "logged"
local support = require "support"

local function describe_fixture(archive)
  local directory, store

  before_each(function()
    directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store")
  end)
  after_each(support.cleanup)

  local function run()
    return table.concat(logged(function()
      local job = assert(store:job(directory .. "views.lua"))
      assert(job:wait() and job:close())
    end))
  end

  it("has topics that decode", function()
    assert.same({ n = 1 }, (assert(store:kv "rows"):get { 7, "a" }))
    local expected = { int32 = 5678, int64 = 5678, double = 5678, hex = "5678", base64 = "5678" }
    for name, value in pairs(expected) do
      local record = assert(store:topic(name)):record(0)
      assert.same({ "1234", value }, { record.key, record.value })
    end
  end)

  it("has a view that is rebuilt only once its input has another format", function()
    assert.equal("", run())
    assert.equal(2, (assert(store:view "doubled"):get { 7, "a" }))
    assert(store:topic("rows"):alter { format = "string" })
    assert.matches("the format of an input has changed", run())
  end)
end

for _, archive in ipairs(disk.fixtures "formats") do
  describe(archive, function() describe_fixture(archive) end)
end
