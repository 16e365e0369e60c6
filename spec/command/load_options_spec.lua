-- The key and the options that a table saves for the next `sediment load`.
local loads = require "loads"
local support = require "support"

local ok, refuses, rows = loads.ok, loads.refuses, loads.rows

describe("sediment load", function()
  before_each(loads.begin)
  after_each(support.cleanup)

  describe("with saved options", function()
    it("reads a file as the last one, until --reset-options", function()
      local file, plain = "a|1,5|-\n", "id,n,m\na,1.5,-\n"
      ok(file, "-kid", "--columns=id,n,m", "--delimiter=|", "--decimal-mark=,", "--null=-")
      assert.matches("1 unchanged", ok(file))
      assert.matches("1 unchanged", ok(file, "-kid"))
      refuses("has saved --columns, --decimal-mark, --delimiter, --null;", plain)
      ok(plain, "--reset-options")
      assert.matches("1 unchanged", ok(plain))
      assert.equal('{"id":"a","n":1.5,"m":"-"}', rows())
    end)

    it("keeps them through a correction in CSV or JSON, and adds up the markers", function()
      local file = "id,mail\na,x\nb,NA\n"
      ok(file, "-kid", "--null=NA")
      ok("id,mail\na,y\n", "-kid", "--keep-missing")
      loads.file = "f.json"
      ok('{"id":"a","mail":"z"}', "-kid", "--keep-missing")
      loads.file = "f.csv"
      ok(file .. "c,NULL\n", "--null=NULL")
      assert.equal('{"id":"a","mail":"x"} {"id":"b","mail":null} {"id":"c","mail":null}', rows())
    end)

    it("takes the rows of a document from the same array, also with --key", function()
      loads.file = "f.json"
      ok('{"data":[{"id":1}],"errors":[]}', "-kid")
      ok('{"data":[],"errors":[{"id":"E1"}]}', "-kid", "--keep-missing")
      assert.equal('{"id":1}', rows())
    end)

    it("applies --last-wins only together with the saved key", function()
      local file = "id,n\na,1\na,2\n"
      ok(file, "-kid", "--last-wins")
      assert.matches("1 unchanged", ok(file))
      refuses("the same key", file, "-kid")
    end)
  end)

  it("deletes nothing after --keep-missing, until a command line says so", function()
    ok("id\na\nb\nc\nd\n", "-kid", "--keep-missing")
    assert.matches("1 added", ok "id\na\nb\nc\nd\ne\n")
    refuses("an earlier load had --keep-missing", "id\nb\nc\nd\ne\n")
    ok("id\nb\nc\nd\ne\n", "--max-delete=1")
    assert.matches("1 deleted", ok "id\nc\nd\ne\n")
  end)

  describe("with another key", function()
    local FILE = "o,l,item\n7,1,tea\n8,2,milk\n"

    it("refuses to keep the rows of the old one", function()
      ok(FILE, "-ko")
      refuses("the key changes from 'o' to 'item'", FILE, "-kitem", "--keep-missing")
      assert.matches("1 unchanged", ok("o,l,item\n7,1,tea\n", "-kO", "--keep-missing"))
      assert.matches("2 added.*2 deleted", ok(FILE, "-kitem", "--max-delete=2"))
    end)

    it("refuses to change between a tuple and a single field", function()
      local way_out = "first run `sediment topics t --delete`"
      ok(FILE, "-ko")
      refuses(way_out, FILE, "-ko,l", "--max-delete=2")
      loads.drop()
      ok(FILE, "-ko,l")
      refuses(way_out, FILE, "--row-numbers", "--max-delete=2")
      refuses(way_out, FILE, "-kitem", "--key-format=string", "--max-delete=2")
      assert.matches("2 added", ok(FILE, "-ko,item", "--max-delete=2"))
    end)
  end)
end)
