local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("sediment load", function()
  local directory, store, count

  before_each(function()
    directory, store = commands.begin()
    count = 0
  end)
  after_each(support.cleanup)

  -- Loads a new table. Returns its values as words, stderr and the exit status.
  local function load(input, ...)
    count = count + 1
    local name, values = "t" .. count, {}
    commands.write(input, "a.csv")
    local _, stderr, status =
      scripts.sediment(directory, "load", name, "a.csv", "--store=store", "-kk", ...)
    if status ~= 0 then return nil, stderr, status end
    for _, _, value in assert(store:topic(name)):records { format = "string" } do
      values[#values + 1] = value
    end
    return table.concat(values, " "), stderr, status
  end

  describe("with --null", function()
    local BOTH = 'k,c\na,NA\nb,"NA"\n'

    it("matches a bare or a quoted field, as the option is written", function()
      assert.equal('{"k":"a","c":null} {"k":"b","c":"NA"}', (load(BOTH, "--null=NA")))
      assert.equal('{"k":"a","c":"NA"} {"k":"b","c":null}', (load(BOTH, '--null="NA"')))
      local values = load(BOTH, "--null=NA", '--null="NA"')
      assert.equal('{"k":"a","c":null} {"k":"b","c":null}', values)
    end)

    it("matches either in a typed column", function()
      local values = load(BOTH, "--null=NA", "--numbers=c")
      assert.equal('{"k":"a","c":null} {"k":"b","c":null}', values)
    end)

    it("notes if the file has the text only in quotes", function()
      local values, stderr = load('k,c\na,"NA"\n', "--null=NA")
      assert.equal('{"k":"a","c":"NA"}', values)
      assert.matches('line 2: the input has "NA" only in quotes', stderr, 1, true)
      assert.is_nil(select(2, load(BOTH, "--null=NA")):find "note")
    end)
  end)

  describe("with --columns", function()
    it("reads the first line as a row", function()
      local values = load("a;1\nb;2\n", "--columns=k,n", "--numbers=n")
      assert.equal('{"k":"a","n":1} {"k":"b","n":2}', values)
    end)

    it("names the line of a row with another number of fields", function()
      local _, stderr, status = load("a,1\nb,2,3\nc,4\n", "--columns=k,n")
      assert.equal(1, status)
      assert.matches("line 2: --columns has 2 fields, but this row has 3", stderr, 1, true)
    end)
  end)
end)
