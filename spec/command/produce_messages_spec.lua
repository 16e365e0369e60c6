local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("sediment produce", function()
  local directory, store

  before_each(function()
    directory, store = commands.begin()
    assert(store:topic("t", { cleanup_policy = "compact" }))
  end)
  after_each(support.cleanup)

  -- Returns stderr of a run that succeeds.
  local function produce(topic, name, input, ...)
    commands.write(input, name)
    local _, stderr, status =
      scripts.sediment(directory, "produce", topic, name, "--store=store", ...)
    assert.equal(0, status, stderr)
    return stderr
  end

  local function has(expected, stderr) assert.matches(expected, stderr, 1, true) end
  local function lacks(word, stderr) assert.is_nil(stderr:find(word, 1, true), stderr) end

  describe("with repeated keys", function()
    local REPEATS = "k,at\na,2026-01-01\nb,2026-01-02\na,2026-01-03\na,2026-01-04\n"

    it("notes them in a compacted topic, and appends every row", function()
      local stderr = produce("t", "a.csv", REPEATS, "-kk")
      has("note: at least 2 rows replaced an earlier row with the same key", stderr)
      has("line 4", stderr)
      has("`sediment load`", stderr)
      has("4 records appended", stderr)
      has("at least 1 row ", produce("t", "a.json", '{"k":1}\n{"k":2}\n{"k":1}', "-kk"))
    end)

    it("does not count the keys of an earlier run", function()
      for _ = 1, 2 do lacks("note", produce("t", "a.csv", "k,v\na,x\nb,x\n", "-kk")) end
    end)

    it("has no note for a log, a history or --quiet", function()
      assert(store:topic("log", { cleanup_policy = "delete" }))
      lacks("note", produce("log", "a.csv", REPEATS, "-kk"))
      lacks("note", produce("t", "a.csv", REPEATS, "-kk", "--timestamp=at"))
      local event = '{"database":"d","table":"a","type":"insert","ts":1790000000,"data":{"k":1}}\n'
      lacks("note", produce("t", "a.json", event:rep(2), "-kk", "--changelog=maxwell"))
      assert.equal("", produce("t", "a.csv", REPEATS, "-kk", "--quiet"))
    end)

    it("remembers recent keys throughout a long input, and forgets old ones", function()
      local lines, padding = { "k,v" }, ("x"):rep(1000)
      for i = 1, 3000 do
        lines[#lines + 1] = ("%s%d,x"):format(padding, i)
        if i > 10 then lines[#lines + 1] = ("%s%d,x"):format(padding, i - 10) end
      end
      lines[#lines + 1] = padding .. "1,x"
      has("at least 2,990 rows", produce("t", "a.csv", table.concat(lines, "\n"), "-kk"))
    end)
  end)

  it("keeps a quoted marker of --null as text, unless the option has the quotes too", function()
    local function last_value(...)
      produce("t", "a.csv", 'k,c\na,NA\nb,"NA"\n', "-kk", ...)
      local topic = assert(store:topic "t")
      return topic:record(topic:latest() - 1).value
    end
    assert.equal('{"k":"b","c":"NA"}', last_value "--null=NA")
    assert.equal('{"k":"b","c":null}', last_value("--null=NA", '--null="NA"'))
  end)
end)
