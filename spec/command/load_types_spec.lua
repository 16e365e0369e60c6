-- The types that `sediment load` chooses, and what a table saves for the next load.
local commands = require "commands"
local disk = require "disk"
local loads = require "loads"
local scripts = require "scripts"
local support = require "support"

local ok, refuses, rows = loads.ok, loads.refuses, loads.rows

describe("sediment load", function()
  local store, directory

  before_each(function() store, directory = loads.begin() end)
  after_each(support.cleanup)

  -- Fills the table as a program or an earlier release does, without saved types.
  local function fill(values)
    local kv = assert(store:kv "t")
    for key, value in pairs(values) do assert(kv:put(key, value)) end
  end

  describe("into a new table", function()
    it("types each column by all its fields, and names the types", function()
      local summary = ok("id,n,on,pg,sex,yn,zip,tel,hex,long,lat,mixed,none\n"
        .. "1,9.50,TRUE,t,f,yes,007,+49,1e3,1234567890123456,41.149610000000003,1,\n"
        .. "2,,,f,f,no,12,1,2,1,-123456789012345,true,\n", "-kid")
      assert.equal("t: numbers: id, n, lat; booleans: on, pg; text: sex, yn, zip, tel, hex, long, "
        .. "mixed", summary:match "[^\n]*")
      assert.equal('{"id":1,"n":9.50,"on":true,"pg":true,"sex":"f","yn":"yes","zip":"007",'
        .. '"tel":"+49","hex":"1e3","long":"1234567890123456","lat":41.149610000000003,'
        .. '"mixed":"1","none":""} {"id":2,"n":null,"pg":false,"sex":"f","yn":"no","zip":"12",'
        .. '"tel":"1","hex":"2","long":"1","lat":-123456789012345,"mixed":"true","none":""}',
        rows())
    end)

    it("takes an exponent for a number, unless the field could be a hexadecimal code", function()
      ok("id,p,java,r,hex\n1e-05,1e-05,1.0E10,1e+05,12e4\n2,1.234,2.5E-7,3,7\n", "-kid")
      assert.equal('{"id":"1e-05","p":1e-05,"java":1.0E10,"r":1e+05,"hex":"12e4"} '
        .. '{"id":"2","p":1.234,"java":2.5E-7,"r":3,"hex":"7"}', rows())
    end)

    it("lets the last row of a long pipe decide too", function()
      local command = scripts.sediment_command(directory, "load", "t", "--store=store", "-kid")
      local input = "{ echo id,code; seq -f %g,5 20000; echo 0,5a; }"
      local summary = scripts.shell(input .. " | (" .. command .. ") 2>&1")
      assert.matches("numbers: id; text: code", summary)
      assert.same({ id = 1, code = "5" }, (store:kv("t"):get "1"))
    end)

    it("keeps a key with fractions as text, and a marker of --null out of the choice", function()
      ok('id,n,b\n1.0,NA,NA\n1.10,"NA",true\n1.1,3,false\n', "-kid", "--null=NA")
      assert.equal('{"id":"1.0","n":null} {"id":"1.1","n":3,"b":false} '
        .. '{"id":"1.10","n":null,"b":true}', rows())
    end)

    it("notes the field that keeps a column of numbers as text, unless it is a code", function()
      local _, said = loads.run('id,zip,n\na,1,2.5\nb,007,"1,200.5"\nc,1,n/a\n', "-kid", "--quiet")
      assert.matches("note: line 3: column 'n' is stored as text because of '1,200.5'", said)
      assert.not_matches("zip", said)
    end)

    it("has the types in the summary of --json", function()
      assert.matches('"types":{"numbers":["n"],"text":["id"]}', ok("id,n\na,1\n", "-kid", "--json"),
        1, true)
    end)

    it("declares its formats, even if a program has created it", function()
      assert(store:kv "t")
      ok("a,b,n\n7,x,2.5\n", "-ka", "-kb")
      assert.equal(2.5, store:kv("t"):get({ 7, "x" }).n)
    end)

    it("declares the formats of --value, and leaves the topic's own", function()
      ok("k,v\n5,7\n", "-kk", "--value=v")
      assert.equal("7", (store:kv("t"):get "5"))
      loads.drop()
      assert(store:topic("t", { cleanup_policy = "compact", key_format = "int32" }))
      ok("k,v\n5,7\n", "-kk", "--value=v", "--value-format=int64")
      assert.matches("1 unchanged", ok "k,v\n5,7\n")
      assert.equal(7, (store:kv("t"):get(5)))
    end)

    it("checks --value against a declared format", function()
      assert(store:topic("t", { cleanup_policy = "compact", format = "json" }))
      refuses("line 2: value: ", "k,v\na,oops\n", "-kk", "--value=v")
    end)
  end)

  describe("with saved settings", function()
    it("needs no options, and types only a new column by the file", function()
      ok("id,v,ok,later\na,1.10,yes,\n", "-kid", "--text=v", "--booleans=ok")
      local summary = ok "id,v,ok,later,new\na,1.20,no,4,3\n"
      assert.equal("t: numbers: later, new", summary:match "[^\n]*")
      assert.equal('{"id":"a","v":"1.20","ok":false,"later":4,"new":3}', rows())
    end)

    it("refuses a value that no longer fits, until --text changes the type", function()
      ok("id,zip\na,12345\n", "-kid")
      local file = "id,zip\na,12345\nb,01234\n"
      refuses("line 3: column 'zip': '01234' is not a plain number", file)
      refuses("pass --text zip", file, "-kid")
      ok(file, "--text=zip")
      assert.matches("2 unchanged", ok(file))
    end)

    it("does not take a column of empty flags for a missing field", function()
      ok("id,on\na,true\n", "-kid")
      ok "id,on\na,\n"
      assert.equal('{"id":"a"}', rows())
    end)

    it("refuses a file that lacks a column of booleans, although a row has left it out", function()
      ok("id,on\na,true\nb,\n", "-kid")
      refuses("the table has the field 'on'", "id\na\nb\n")
      ok("id\na\nb\n", "--drop-fields")
      assert.matches("2 unchanged", ok "id\na\nb\n")
    end)

    it("discards the types of CSV for a file of JSON", function()
      ok("id,n\na,1\n", "-kid")
      loads.file = "f.json"
      ok '{"id":"a","n":"01"}'
      loads.file = "f.csv"
      assert.matches("1 unchanged", ok "id,n\na,01\n")
    end)

    it("saves any number of columns, whatever their names are", function()
      local names, first, second = { "id", '"a %41\nb"' }, { "k", "x" }, { "k", "1" }
      for i = 3, 3000 do names[i], first[i], second[i] = "column " .. i, "x", "1" end
      local function file(row) return table.concat(names, ",") .. "\n" .. table.concat(row, ",") end
      ok(file(first), "-kid")
      assert(store:kv("t"):delete "k") -- No row shows the types any more.
      ok(file(second))
      local row = store:kv("t"):get "k"
      assert.same({ "1", "1" }, { row["a %41\nb"], row["column 3000"] })
    end)

    it("saves nothing in a dry run or a refused load", function()
      ok("id,n\na,1\n", "-kid")
      ok("id,n\na,1\n", "--text=n", "--dry-run")
      refuses("same key", "id,n\na,1\na,2\n", "--text=n")
      assert.matches("1 unchanged", ok "id,n\na,1\n")
    end)

    it("keeps them in backups and copies, and through apply --reset", function()
      local file = "a,b,zip\n7,1,12345\n"
      ok(file, "-ka,b", "--text=zip")
      commands.write('return { t = { cleanup_policy = "compact" } }')
      loads.command("apply", "s.lua", "--reset")
      loads.command("backup", "backup")
      support.succeeded(scripts.sediment(directory, "copy", "store", "t", "copy"))
      for _, name in ipairs { "store", "backup", "copy" } do
        local summary = scripts.sediment(directory, "load", "t", "f.csv", "--store", name)
        assert.matches("1 unchanged", summary)
      end
    end)

    local function saved_files()
      local found = {}
      for _, name in ipairs(disk.list(directory .. "/store")) do
        if name:find "^sediment%.load%-" then found[#found + 1] = directory .. "/store/" .. name end
      end
      return found
    end

    it("deletes them with the table", function()
      ok("id\na\n", "-kid")
      assert.equal(1, #saved_files())
      loads.drop()
      assert.same({}, saved_files())
      local _, said, status = loads.run "id\na\n"
      assert.same({ 2, true }, { status, said:find "pass either %-%-key" ~= nil })
    end)

    it("reports their corruption", function()
      ok("id,n\na,1\n", "-kid")
      local path = saved_files()[1]
      disk.write(path, (disk.read(path):gsub("numbers", "text")))
      refuses("is corrupt; remove it", "id,n\na,1\n", "-kid")
    end)
  end)

  describe("with a column that shows no type", function()
    it("refuses booleans with a marker of a missing value", function()
      for _, marker in ipairs { "NA", "NULL", "\\N", "None", "-" } do
        local file = "id,paid\na,TRUE\nb,FALSE\nc," .. marker .. "\n"
        refuses("line 4: column 'paid' has booleans and", file, "-kid")
        ok(file, "-kid", "--null=" .. marker)
        assert.equal('{"id":"a","paid":true} {"id":"b","paid":false} {"id":"c"}', rows())
        loads.drop()
      end
    end)

    it("asks for an option once later values are numbers or booleans", function()
      for _, case in ipairs {
        { "f", "f", "t", "f", "booleans" },
        { "t", "", "f", "f", "booleans" },
        { "f", "NA", "false", "", "booleans" },
        { "NA", "NA", "9", "10", "numbers" },
      } do
        local first = ("id,v\na,%s\nb,%s\n"):format(case[1], case[2])
        local later = ("id,v\na,%s\nb,%s\n"):format(case[3], case[4])
        ok(first, "-kid")
        assert.equal("t: 0 added, 0 changed, 2 unchanged, 0 deleted\n", ok(first))
        ok "id,v\na,\nb,\n"
        refuses(("pass --%s v, or --text v"):format(case[5]), later)
        ok(later, ("--%s=v"):format(case[5]))
        assert.not_matches('"v":"', rows())
        loads.drop()
      end
    end)

    it("makes it text for good once it has other text", function()
      ok("id,sex\na,f\n", "-kid")
      ok "id,sex\na,m\n"
      ok "id,sex\na,1\n"
      assert.equal('{"id":"a","sex":"1"}', rows())
    end)

    it("keeps numbers with a marker as text, but not in silence after --null", function()
      local file = "id,n\na,9\nb,NA\n"
      ok(file, "-kid")
      assert.matches("1 changed, 1 unchanged", ok "id,n\na,9\nb,10\n")
      refuses("pass --numbers n, or --text n", file, "--null=NA")
      ok(file, "--null=NA", "--numbers=n")
      assert.equal('{"id":"a","n":9} {"id":"b","n":null}', rows())
    end)
  end)

  describe("with --keep-missing", function()
    it("refuses another type while old rows stay, unless that is accepted", function()
      ok("id,paid,n\na,no,\n", "-kid")
      local flag, number = "id,paid,n\nb,no,\n", "id,paid,n\nb,no,5\n"
      refuses("column 'paid' has had text so far", flag, "--keep-missing", "--booleans=paid")
      refuses("column 'n' has had no value so far", number, "--keep-missing")
      ok(number, "--keep-missing", "--accept=mixed")
      ok(number .. "a,yes,\n", "--keep-missing", "--booleans=paid")
      assert.equal('{"id":"a","paid":true,"n":null} {"id":"b","paid":false,"n":5}', rows())
    end)

    it("refuses to type a column that is empty in rows without saved types", function()
      fill { a = '{"id":"a","n":""}' }
      refuses("column 'n' has had no value so far", "id,n\nb,5\n", "-kid", "--keep-missing")
    end)
  end)

  describe("into a table with rows but no saved types", function()
    it("keeps the types of the rows, and declares nothing", function()
      fill { a = '{"id":"a","n":"7","m":8,"a\\/b":"1","b":"false"}' }
      ok("id,n,m,a/b,b\na,7,8,1,false\n", "-kid")
      assert.equal('{"id":"a","n":"7","m":8,"a/b":"1","b":"false"}', (store:kv("t"):get "a"))
    end)

    it("asks for the types if all rows have been deleted", function()
      fill { a = '{"id":"a","zip":"12345"}' }
      assert(store:kv("t"):delete "a")
      refuses("pass --numbers zip,", "id,zip\nb,12345\n", "-kid,zip")
      ok("id,zip\n", "-kid")
      refuses("pass --numbers zip, or name those columns in --text", "id,zip\nb,12345\n", "-kid")
      ok("id,zip\nb,12345\n", "-kid", "--text=zip")
      assert.equal('{"id":"b","zip":"12345"}', rows())
    end)

    it("lets the majority of all rows decide", function()
      local values = {}
      for i = 100, 499 do
        local few, many = i < 250 and "1" or '"1"', i < 250 and '"1"' or "1"
        values["k" .. i] = ('{"id":"k%d","a":%s,"b":%s}'):format(i, few, many)
      end
      fill(values)
      ok("id,a,b\nnew,2,2\n", "-kid", "--keep-missing")
      assert.equal('{"id":"new","a":"2","b":2}', (store:kv("t"):get "new"))
    end)

    it("changes nothing if the file matches a minority of rows with text", function()
      fill { a = '{"id":"a","n":1}', b = '{"id":"b","n":2}', c = '{"id":"c","n":"3"}' }
      for _ = 1, 2 do
        assert.matches("0 changed, 1 unchanged", ok("id,n\nc,3\n", "-kid", "--keep-missing"))
      end
    end)

    it("does not type a column by rows that --last-wins has replaced", function()
      fill { a = '{"id":"a","n":""}' }
      assert.matches("0 changed, 1 unchanged", ok("id,n\na,1\na,\n", "-kid", "--last-wins"))
    end)

    it("takes the types of a tuple from the keys if the values are single fields", function()
      assert(store:kv("t", { key_format = "tuple" }):put({ "7", 1 }, "x"))
      assert.matches("1 unchanged, 0 deleted", ok("a,b,v\n7,1,x\n", "-ka,b", "--value=v"))
    end)

    it("leaves out only the empty flags that were null", function()
      fill { a = '{"id":"a","b":null}', b = '{"id":"b","b":null}' }
      for _ = 1, 2 do
        ok("id,b\na,\nb,NA\n", "-kid", "--booleans=b", "--null=NA")
        assert.equal('{"id":"a"} {"id":"b","b":null}', rows())
      end
    end)
  end)
end)
