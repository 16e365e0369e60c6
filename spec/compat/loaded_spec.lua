-- What `load` and `produce` save; see write_loaded.lua.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local function describe_fixture(archive)
  local directory

  before_each(function()
    directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
  end)
  after_each(support.cleanup)

  local function run(command, topic, text)
    disk.write(directory .. "next.csv", text)
    support.succeeded(scripts.sediment(directory, command, topic, "next.csv", "--store=store"))
    return support.open(directory .. "store")
  end

  it("has the key, the options, the types and the formats of a table", function()
    local file = "order|line|zip|price %|paid\n7|1|11111|1,25|no\n7|2|22222|NA|"
    local lines = assert(run("load", "lines", file):kv "lines")
    local row = { order = 7, line = 1, zip = "11111", ["price %"] = 1.25, paid = false }
    assert.same({ row, 2 }, { lines:get { 7, 1 }, (lines:count()) })
  end)

  it("has undecided columns, and knows of a load with --keep-missing", function()
    local function refusal(rows, ...)
      disk.write(directory .. "next.csv", "id,none,t,f,na,n\n" .. rows)
      local _, said = scripts.sediment(directory, "load", "days", "next.csv", "--store=store", ...)
      return said
    end
    assert.matches("had no value", refusal("a,1,,,,\n", "--keep-missing"))
    assert.matches("had only t", refusal "a,,f,,,\n")
    assert.matches("had only f", refusal "a,,,t,,\n")
    assert.matches("had only markers", refusal "a,,,,1,\n")
    assert.matches("had numbers and markers", refusal("a,,,,,1\n", "--null=NA"))
    assert.matches("an earlier load had %-%-keep%-missing", refusal "a,,t,f,NA,1\n")
  end)

  it("has the types of a topic", function()
    local events = assert(run("produce", "events", "code,n,ok\n3,4,1\n"):topic "events")
    assert.equal('{"code":"3","n":4,"ok":true}', events:record(1).value)
  end)
end

for _, archive in ipairs(disk.fixtures "loaded") do
  describe(archive, function() describe_fixture(archive) end)
end
