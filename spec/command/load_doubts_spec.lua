-- The files that `sediment load` refuses, the options that confirm them, and what it only tidies.
local loads = require "loads"
local support = require "support"

local ok, refuses, rows = loads.ok, loads.refuses, loads.rows

describe("sediment load", function()
  local CLEAN = '{"id":"a","n":1} {"id":"b","n":2}'

  before_each(loads.begin)
  after_each(support.cleanup)

  -- Each has the file, the option for its key, the refusal's line, and the option that confirms.
  for name, case in pairs {
    ["a date as a name"] = { "03/10/2024,SHOP\n04/10/2024,CAFE\n", false, 1, "--header-line 1" },
    ["an amount as a name"] = { "tea,$9.40\nmilk,$1.20\n", false, 1, "--header-line 1" },
    ["a title without a named field"] = { "Report\n\nid,n\na,1\n", false, 3, "--header-line 3" },
    ["a title that may be data"] = { "a,1,x\nid,n,m\nb,2,y\n", true, 2, "--header-line 2" },
    ["a row that may be the header"] = { "A,B\nid,n\na,1\nb,2\n", false, 2, "--header-line 2" },
    ["a header of one field"] = { "id|n\na|1\n", false, 1, "--delimiter ','" },
    ["a short header"] = { "id\tn\nx\ta\t1\ny\tb\t2\n", true, 1, "--accept shifted" },
    ["a total"] = { "id,n\na,1\nb,2\nGrand Total:,3\n", true, 4, "--accept total" },
    ["a formatted total"] = { 'id,n\na,900\nb,200\nTotal,"1,100"\n', true, 4, "--accept total" },
    ["a shifted first row"] = { "id,a,b\n1,Doe, Jo,\n2,Li,Oslo\n", true, 2, "--accept shifted" },
    ["a shifted later row"] = { "id,a,b\n1,Li,\n2,Doe, Jo,\n", true, 3, "--accept shifted" },
    ["rows in quotes"] = { 'id,a,n\n1,"x,1\n2,y,2\n3,z",3\n', true, 2, "--accept multiline" },
    ["keys that are floats"] = { "id,n\n1.0,1\n2.0,2\n", true, 2, "--accept key" },
    ["a rounded key"] = { "id,n\n7,1\n1.23457E+18,2\n", true, 3, "--accept key" },
    ["a decimal comma"] = { "id;n\na;1\nb;9,50\n", true, 3, "--decimal-mark ','" },
    ["thousands next to semicolons"] = { "id;n\na;1.234\n", true, 2, "--decimal-mark '.'" },
    ["round thousands"] = { "id,n\na,25.000\n", true, 2, "--decimal-mark '.'" },
  } do
    it("refuses " .. name .. ", and names the line and an option that confirms it", function()
      local file, key = case[1], case[2] and "--key=id" or "--row-numbers"
      local _, said, status = loads.run(file, key, "--dry-run")
      assert.same({ 1, case[3] }, { status, tonumber(said:match "f.csv, line (%d+): ") })
      refuses(case[4], file, key)
      assert.matches(" added", ok(file, key, (case[4]:gsub("'", ""):gsub(" ", "="))))
    end)
  end

  it("reads the same table from an untidy file, without a warning", function()
    for _, file in ipairs {
      "Sales report\n\nid,n\na,1\nb,2\n",
      "Sales, May 2024\nid,n\na,1\nb,2\n",
      "Exported:,2024-05-01\nid,n\na,1\nb,2\n",
      "id;n\r\n;\r\na;1\r\n\r\nb;2\r\n;\r\n",
      "id\tn\ra\t1 \rb\t2\r",
      "id,n\na,1,\nb,2,",
      "id,n\na,1\nid,n\nb,2\n",
    } do
      local _, said = support.succeeded(loads.run(file, "--key=id"))
      assert.same({ CLEAN, false }, { rows(), (said or ""):find "warning" ~= nil })
      loads.drop()
    end
  end)

  it("skips a title if the saved key or the option of a type names a column", function()
    ok("id,n\na,1\nb,2\n", "--key=id")
    assert.matches("2 unchanged", ok "Report\nid,n\na,1\nb,2\n")
    loads.drop()
    ok("N\n\nBy,me\nid,n\na,1\nb,2\n", "--row-numbers", "--numbers=n")
    assert.equal(CLEAN, rows())
  end)

  it("takes years for names if the key names another column", function()
    ok("country,2023,2024\nno,1,2\n", "--key=country")
    assert.equal('{"country":"no","2023":1,"2024":2}', rows())
  end)

  it("takes a short header in quotes for R's only if the table has no other columns", function()
    local file = '"id","team"\n"1","a","red"\n"2","b","blue"\n'
    ok(file, "--key=id")
    assert.matches("2 unchanged", ok(file))
    loads.drop()
    ok("id,team\na,red\n", "--key=id")
    refuses("line 1: the header is one name short", file)
  end)

  it("numbers repeated names", function()
    ok("id,unit,unit,unit_2,unit\na,w,x,y,z\n", "--key=id")
    assert.equal('{"id":"a","unit":"w","unit_3":"x","unit_2":"y","unit_4":"z"}', rows())
  end)

  it("reads a point as a decimal point if it cannot separate thousands", function()
    local file = "id;n;m\na;1.200;3.4\nb;1209.50;1\n"
    ok(file, "--key=id")
    assert.equal('{"id":"a","n":1.200,"m":3.4} {"id":"b","n":1209.50,"m":1}', rows())
    assert.matches("2 unchanged", ok(file))
    refuses("line 2: column 'n': the point in 1.200", "id;n;m\na;1.200;52.52001\nb;950;1\n")
    assert.matches("2 changed", ok "id,n,m\na,1.200,3\nb,950,1\n")
  end)

  it("rejects --keep-missing for numbered rows, also if that option is saved", function()
    ok("n\n" .. ("x\n"):rep(30), "--row-numbers")
    for _, option in ipairs { "--row-numbers", "--quiet" } do
      local _, said, status = loads.run("n\ny\n", "--keep-missing", option)
      assert.same({ 2, true }, { status, said:find "cannot be combined" ~= nil })
    end
    assert.not_matches("keep%-missing", (select(2, loads.run "n\ny\n")))
  end)

  describe("without a final line break", function()
    local FILE = "id,n\na,10\nb,20\nc,30\n"

    it("refuses to delete rows, or to store the last one, if the last file had one", function()
      ok(FILE, "--key=id")
      assert.matches("3 unchanged", ok(FILE:sub(1, -2), "--dry-run"))
      refuses("line 4: the file ends without a line break", FILE:sub(1, -3))
      refuses("line 5: the file ends without a line break", FILE .. "d,4")
      refuses("--accept cut-off", "id,n\na,10\nb,20")
      assert.matches("1 deleted", ok("id,n\na,10\nb,20", "--accept=cut-off"))
    end)

    it("accepts an exporter that never writes one", function()
      ok(FILE:sub(1, -2), "--key=id")
      assert.matches("1 changed, 1 unchanged, 1 deleted", ok "id,n\na,10\nb,2")
    end)
  end)

  describe("with --skip-last", function()
    it("drops that many rows, whatever they contain, before it chooses the types", function()
      for _, footer in ipairs {
        "Total,3\r\n\r\n,\r\nExported on 3 May\r\n\r\n",
        'Total,three\n"Source" is unknown',
        '"Two\nlines",\n"no closing quote\n',
        "a;b;c\nd;e;\255\n",
      } do
        ok("id,n\na,1\nb,2\n" .. footer, "--key=id", "--skip-last=2")
        assert.equal(CLEAN, rows())
        loads.drop()
      end
    end)

    it("is named for a footer, and is saved no more than --accept", function()
      local file = "id,n\n1,1\n2,2\n"
      refuses("pass --skip-last", file .. "Exported today\n", "--key=id")
      refuses("leaves nothing", file, "--key=id", "--skip-last=3")
      ok(file .. "Total,3\n", "--key=id", "--skip-last=1")
      refuses("pass --skip-last", file .. "Total,3\n")
      ok(file .. "Total,3\n", "--text=id", "--accept=total")
      refuses("--accept total", file .. "Total,3\n")
    end)
  end)

  describe("with --encoding", function()
    local ROW = '{"id":"a","name":"Zoë"}'

    it("converts the text, but not the next file", function()
      refuses("line 2: the text is not UTF-8; name its encoding", "id,name\na,Zo\235\n", "--key=id")
      ok("id,name\na,Zo\235\n", "--key=id", "--encoding=windows-1252")
      assert.matches("1 unchanged", ok "id,name\na,Zoë\n")
      assert.equal(ROW, rows())
    end)

    it("needs it for UTF-16 only without a byte order mark", function()
      local function wide(pattern) return (("id,name\na,Zo\235\n"):gsub(".", pattern)) end
      refuses("--encoding UTF-16LE", wide "%0\0", "--row-numbers")
      ok(wide "%0\0", "--key=id", "--encoding=utf-16le")
      for _, file in ipairs { "\254\255" .. wide "\0%0", "\255\254\0\0" .. wide "%0\0\0\0" } do
        assert.matches("1 unchanged", ok(file, "--encoding=latin1"))
      end
      assert.equal(ROW, rows())
    end)

    it("joins a character that two reads split, and names the line of an invalid one", function()
      local file = "id,name\na," .. ("x"):rep(65536 - 11) .. "\147\250\n"
      refuses("line 3: the text is not valid sjis", file .. "b,\147\n", "-kid", "--encoding=sjis")
      refuses("line 3: the text is not valid sjis", file .. "b,\147", "-kid", "--encoding=sjis")
      ok(file, "--key=id", "--encoding=sjis")
      assert.matches('x日"}$', rows())
    end)

    it("rejects a name that iconv does not know, or that would drop text", function()
      for _, name in ipairs { "nonsense", "ascii//IGNORE", "" } do
        local _, said, status = loads.run("id\na\n", "--key=id", "--encoding", name)
        assert.same({ 2, true }, { status, said:find "iconv does not know" ~= nil })
      end
    end)
  end)
end)
