local commands = require "commands"
local scripts = require "scripts"
local support = require "support"
local time_format = require "sediment.command.options.time_format"

describe("sediment produce", function()
  local directory, store, topic

  before_each(function()
    directory, store = commands.begin()
    topic = store:topic("t", { retention_ms = -1 })
  end)
  after_each(support.cleanup)

  -- Returns the new records as words, stderr and the exit status.
  local function produce(name, input, ...)
    local from = topic:latest()
    commands.write(input, name)
    local _, stderr, status =
      scripts.sediment(directory, "produce", "t", name, "--store", "store", "-q", ...)
    return support.words(topic:records { from = from }), stderr, status
  end

  local function loads(expected, ...) assert.same({ expected, "", 0 }, { produce(...) }) end

  local function reports(status, expected, ...)
    local words, stderr, actual = produce(...)
    assert.matches(expected, stderr, 1, true)
    assert.equal(status, actual)
    return words
  end

  local function last() return table.remove(support.contents(topic)) end

  it("warns about an integer key with a decimal point", function()
    for name, input in pairs { ["a.csv"] = "k,v\n1.0,a\n", ["a.json"] = '{"k":1.0,"v":"a"}' } do
      assert.equal("1.0=a", reports(0, "as written, not as 1", name, input, "-kk", "--value=v"))
    end
  end)

  it("takes the word total for data", function()
    loads("men=1 Total=2", "a.csv", "k,v\nmen,1\nTotal,2\n", "-kk", "--value=v")
  end)

  describe("with TSV", function()
    it("splits at tabs only", function()
      assert(topic:append("k", "v")) -- The topic then saves no types.
      local input = "id\tName (a, b, c)\n1\tx, y, z\n"
      loads('nil={"id":"1","Name (a, b, c)":"x, y, z"}', "a.tsv", input)
      loads('nil={"a,b":"1,2"}', "a.txt", "a,b\n1,2\n", "-f", "tsv")
      assert.equal('nil={"a, b":"1, 2"}', reports(0, "one field", "a.tsv", "a, b\n1, 2\n"))
      assert.equal('nil={"a":"1","b":"2"}', reports(0, "read as CSV", "a.tsv", "a,b\n1,2\n"))
    end)

    it("reports the spaces that it removes, and can keep them", function()
      local input = 'k\tv\n1\t a \n2\t"b" \n3\t" c"\n'
      assert.equal("1=a 2=b 3= c", reports(0, "line 2: spaces", "a.tsv", input, "-kk", "--value=v"))
      loads('1= a  2="b"  3= c', "a.tsv", input, "-kk", "--value=v", "--no-trim")
      loads("1=a", "a.csv", "k, v\n1, a\n", "-kk", "--value=v")
      loads("1= a", "a.csv", "k, v\n1, a\n", "-kk", "--value=v", "--no-trim")
    end)

    it("unquotes a field only if the closing quote ends it", function()
      local input = 'k\tv\n1\t"a" b\n2\t"c\n3\t"d\t""e"""\n4\t\\t\\N\n5\t"f\ng"\n6\t"h\n'
      loads('1="a" b 2="c 3=d\t"e" 4=\\t\\N 5=f\ng 6="h', "a.tsv", input, "-kk", "--value=v")
      reports(1, "text after its closing quote", "a.tsv", input, '--quote="')
      loads("1=a\tb", "a.tsv", "k\tv\n1\t'a\tb'\n", "-kk", "--value=v", "--quote='")
    end)

    it("warns about a quoted field that spans rows", function()
      assert(topic:append("k", "v")) -- The topic then saves no types.
      local input = 'k\tv\n1\t"a\n2\tb\n3\tc"\n'
      reports(0, "line 2: a quoted field spans 3 lines", "a.tsv", input)
      reports(0, "--quote none", "a.csv", (input:gsub("\t", ",")))
      loads('1="a 2=b 3=c"', "a.tsv", input, "-kk", "--value=v", "--quote=none")
      reports(1, "--quote none", "a.tsv", 'a\tb\tc\n1\t"x\ty"\n')
      local shifted = 'k\ta\tb\n1\tx\t"open\n2\t12"\ty\n'
      reports(0, "a quoted field spans 2 lines", "a.tsv", shifted)
      reports(1, "--quote none", "a.tsv", shifted .. "3\tq\tr\n")
      reports(2, "--quote must be", "a.tsv", input, "--quote=no")
    end)
  end)

  it("reads an unnamed first column", function()
    for _, input in ipairs {
      ",v\na,1\nb,2\n",
      ",v,\na,1,\nb,2,\n",
      '"","v"\n"a",1\n"b",2\n',
      '"v"\n"a",1\n"b",2\n',
      '"v"\t"w"\n"a"\t1\t""\n"b"\t2\t"x"\n',
    } do
      loads("a=1 b=2", "a.csv", input, "-kcolumn1", "--value=v")
      loads("nil=1 nil=2", "a.csv", input, "--value=v")
      assert.matches('^nil={"column1":"a","v":"1"', (produce("a.csv", input)))
    end
    loads("nil=NaN nil=1 nil=2", "a.csv", ",v\na,NaN\nb,1\nc,2\n", "--value=v")
    assert.matches('^nil={"column1":"a","v":"NaN"', (produce("a.csv", ",v\na,NaN\nb,1\nc,2\n")))
    reports(0, "one name short", "a.tsv", "v\tw\na\t1\t2\nb\t3\t4\n")
    reports(1, "this row has 3", "a.csv", "id,price\n1,2,50\n2,3,10\n")
    reports(1, "this row has 3", "a.tsv", "a\tb\n1\t2\t3\n4\t5\n", "-ka")
    reports(0, "line 2: this line is read as the header", "a.csv", ",Title\nid,v\na,1\nb,2\n")
  end)

  it("reads unnamed last columns", function()
    assert(topic:append("k", "v")) -- The topic then saves no types.
    local input = "a,b,,\n1,2,,\n3,4,x,y\n5,6\n7,8,z\n"
    for name, text in pairs { ["a.csv"] = input, ["a.tsv"] = input:gsub(",", "\t") } do
      loads('nil={"a":"1","b":"2"} nil={"a":"3","b":"4","column3":"x","column4":"y"} '
        .. 'nil={"a":"5","b":"6"} nil={"a":"7","b":"8","column3":"z"}', name, text)
      loads("nil= x=y nil= z=", name, text, "-kcolumn3", "--value=column4")
    end
    loads("1=2", "a.csv", "column3,b,\n1,2,\n", "-kcolumn3", "--value=b")
    loads("1=2", "a.csv", ",b,\n1,2,\n", "-k", "", "--value=b")
    reports(1, "has 3 fields, but this row has 4", "a.csv", "a,b,\n1,2,x,y\n")
    reports(1, "has 2 fields, but this row has 1", "a.csv", "a,b,\n1\n")
  end)

  it("warns of a surplus empty field, unless all rows or the header have it", function()
    local function load(line, input)
      return reports(0, ("line %d: this row has"):format(line), "a.csv", input, "-kk", "--value=v")
    end
    assert.equal("1=a 2=b", load(3, "k,v,w\n1,a,\n2,b,c,\n"))
    assert.equal("1=a 2=c", load(2, "k\tv\tw\n1\ta\tb\t\n2\tc\t\n"))
    assert.equal("1=a 2=b", load(3, "k,v,w,\n1,a,,\n2,b,c,,\n"))
    loads("1=a 2=b", "a.csv", "k,v\n1,a,\n2,b,\n", "-kk", "--value=v")
    loads("1=a 2=b", "a.csv", "k,v,,\n1,a,,\n2,b\n", "-kk", "--value=v")
  end)

  it("reports how many rows below the header have only empty fields", function()
    local input = ',\nk,v\n,\n1,a\n\n"",""\n2,b\n,\n'
    for _, text in ipairs { input, (input:gsub(",", "\t")) } do
      local words = reports(0, "skipped 3 rows", "a.csv", text, "-kk", "--value=v")
      assert.equal("1=a 2=b", words)
    end
    reports(0, "line 3: skipped 1 row ", "a.csv", 'v\na\n""\n')
    loads("1=a", "a.csv", ",\nk,v\n\n1,a\n\n", "-kk", "--value=v")
  end)

  it("counts the blank lines between the rows of a single column", function()
    reports(0, "line 3: skipped 1 row ", "a.csv", "v\n1\n\n2\n\n")
    reports(0, "line 7: skipped 4 rows", "a.csv", 'v\r\n\r\n1\r\n""\r\n2\r\n\r\n""\r\n\r\n')
    loads("nil=a\n\nb nil=c", "a.csv", '\nv\n"a\n\nb"\nc\n\n\n', "--value=v")
  end)

  it("reads a dump of kcat -J", function()
    local head = '{"topic":"x","partition":0,"offset":7,"tstype":"create","broker":1,'
      .. '"ts":1700000000005,'
    loads("k=\255\0", "a", head .. '"key":"k","payload":"\255\\u0000"}', "-f", "jsonl")
    for _, headers in ipairs { '["a","1","a",null]', '{"a":["1",null]}' } do
      loads("k-", "a.json", head .. '"headers":' .. headers .. ',"key":"k","payload":null}')
      assert.same({ 1700000000005, { { "a", "1" }, { "a" } } },
        { last().timestamp, last().headers })
    end
    reports(1, "decode this record: x", "a.json",
      head .. '"key":"","payload":null,"payload_error":"x"}')
    reports(0, "pass --format json", "a", head .. '"key":"k","payload":"v"}')
    reports(0, "stored whole", "a.json", head .. '"key":"k","payload":"v","more":1}')
    loads('nil={"key":1,"payload":2}', "a.json", '{"key":1,"payload":2}')
  end)

  it("never takes a compact date for milliseconds unnoticed", function()
    for time, pattern in pairs {
      ["20240305"] = "%Y%m%d",
      ["2024030500"] = "%Y%m%d%H",
      ["202403050000"] = "%Y%m%d%H%M",
      ["20240305000000"] = "%Y%m%d%H%M%S",
      ["20240305000000000"] = "%Y%m%d%H%M%S%f",
    } do
      reports(1, "--timestamp-format " .. pattern .. " or", "a.csv", "t\n" .. time, "--timestamp=t")
      loads("nil=" .. time, "a.csv", "t\n" .. time, "--timestamp=t", "--value=t",
        "--timestamp-format=" .. pattern)
      assert.equal(1709596800000, last().timestamp)
    end
    reports(0, "which is 1977-", "a.csv", "t\n240305120000", "--timestamp=t")
    reports(0, "line 3: timestamp", "a.csv", "t\n202399999999\n202403050000", "--timestamp=t")
    produce("a.csv", "t\n202403050000", "--timestamp=t", "--timestamp-unit=ms")
    assert.equal(202403050000, last().timestamp)
    reports(1, "does not match", "a.csv", "t\n1", "--timestamp=t", "--timestamp-format=%F")
  end)

  it("warns if a dump ends with a key's older record from another partition", function()
    local function dump(records)
      return (records:gsub("(%d)@(%d)=(%w+)", '{"partition":%1,"offset":0,'
        .. '"timestamp":170000000000%2,"key":"k","value":%3}'))
    end
    for _, records in ipairs { "1@2=1 0@1=2", "1@1=1 0@1=2", "0@1=1 1@1=null" } do
      reports(0, "`sediment dump --json`", "a.json", dump(records))
    end
    for _, records in ipairs { "0@2=1 0@1=2", "1@3=1 0@1=2 1@2=3", "1@1=null 0@1=null" } do
      assert.equal("", (select(2, produce("a.json", dump(records)))))
    end
  end)

  it("warns if a key's last row is not its newest", function()
    local down, up = "k,t\na,2025-01-02\na,2025-01-01\n", "a,2025-01-03\n"
    assert.equal("", (select(2, produce("a.csv", down, "--timestamp=t"))))
    reports(0, "key 'a' is not its newest", "a.csv", down, "-kk", "--timestamp=t")
    reports(0, "by the field 't'", "a.csv", down, "-kk")
    reports(0, "by the field 't'", "a.json",
      '{"k":1,"t":"2025-01-02"}{"k":1,"t":"2025-01-01"}', "-kk")
    for _, input in ipairs { down .. up, "k,t\na,2025-01-02\nb,2025-01-01\n" } do
      assert.equal("", (select(2, produce("a.csv", input, "-kk", "--timestamp=t"))))
    end
  end)

  it("warns of a late row only if the topic is compacted", function()
    local late = "k,t\na,2025-01-01\na,2025-01-03\na,2025-01-02\n"
    assert.equal("", (select(2, produce("a.csv", late, "-kk", "--timestamp=t"))))
    assert(topic:alter { cleanup_policy = "compact" })
    reports(0, "is not its newest", "a.csv", late, "-kk", "--timestamp=t")
  end)

  it("warns if keys will replace each other or be deleted early", function()
    reports(0, "a spreadsheet has rounded", "a.csv", "id\n1.23457E+18", "-kid")
    assert(topic:alter { retention_ms = "7d" })
    reports(0, "deleted before their ttl ends", "a", "v", "-kk", "--ttl=30d")
  end)

  it("rejects or explains a number without a unit", function()
    reports(2, "needs a unit", "a", "v", "-kk", "--ttl=3600")
    loads("k=v", "a", "v", "-kk", "--ttl=3600ms")
    reports(0, "so the key expired at 1970", "a", "v", "-kk", "-Hsediment.expires=1800000000")
    reports(0, "which is 1970-", "a.csv", "t\n17000000000", "--timestamp=t")
    reports(0, "a time in 1970", "a.csv", "t\n0\n2024\n45413", "--timestamp=t")
    for number, kind in pairs { ["45413"] = "day", ["2024"] = "year", ["202405"] = "month" } do
      reports(0, "in 1970; if it is a " .. kind, "a.csv", "t\n" .. number, "--timestamp=t")
    end
  end)

  it("says so for the timestamps of dumps and change events too", function()
    local warning = "is read as milliseconds, which is"
    reports(0, warning, "a.json", '{"offset":0,"timestamp":1798481046,"key":"a","value":"b"}')
    reports(0, warning, "a.json", '{"tstype":"create","ts":5,"key":"a","payload":"b"}')
    reports(0, warning, "a", '{"op":"c","after":{"id":1},"source":{"ts_ms":20000}}', "-kid",
      "--changelog=debezium")
    loads("a=b", "a.json", '{"offset":0,"timestamp":-1,"key":"a","value":"b"}')
  end)

  it("rejects a number that is no time in milliseconds", function()
    for number, reason in pairs {
      ["45413.5"] = "a day number", ["17000000000000"] = "in milliseconds is 2508-",
    } do
      assert.equal("", reports(1, reason, "a.json", '{"t":' .. number .. "}", "--timestamp=t"))
    end
    loads("nil=45413", "a.csv", "t\n45413", "--timestamp=t", "--value=t", "--timestamp-unit=ms")
    reports(2, "needs a unit", "a", "v", "-kk", "--ttl=" .. os.time() .. "001")
    local event = '{"op":"c","after":{"id":1},"source":{"ts_ms":1700000000}}'
    reports(1, "--timestamp source.ts_ms --timestamp-unit s", "a", event, "-kid",
      "--changelog=debezium")
    produce("a", event, "-kid", "--changelog=debezium", "--timestamp=source.ts_ms",
      "--timestamp-unit=s")
    assert.equal(1700000000000, last().timestamp)
  end)

  it("does not advise loading a row twice", function()
    local _, stderr = produce("a.csv", "k,t\na,2025-01-02\na,2025-01-01\n", "-kk")
    assert.matches("every row was appended", stderr)
    assert.not_matches("again", stderr)
    reports(0, "only for new rows or an empty topic", "a.csv", "a|b\n1|2\n")
    reports(1, "leave their rows out", "a.csv", "t\n2025-01-02\n1700000000", "--timestamp=t")
    assert.not_matches("note", (select(2, produce("a.csv", "t\n1700000000", "--timestamp=t"))))
  end)

  describe("--changelog", function()
    before_each(function() assert(topic:alter { cleanup_policy = "compact" }) end)

    local function debezium(op, before, after, name)
      return ('{"before":%s,"after":%s,"source":{"db":"d","table":"%s","ts_ms":1700000000007},'
        .. '"op":"%s","ts_ms":9}\n'):format(before or "null", after or "null", name or "a", op)
    end

    it("applies Debezium's events, however they are wrapped", function()
      local events = {
        debezium("r", nil, '{"id":9007199254740993,"v":1.10}'),
        debezium("c", nil, '{"id":"b","v":2}'),
        debezium("u", '{"id":"b"}', '{"id":"c","v":3}'),
        debezium("d", '{"id":"c","v":null}'),
        "null\n",
        '{"op":"m","message":{}}', '{"ts_ms":1}',
        '{"status":"END","id":"5"}', '{"source":{},"ddl":""}',
      }
      for _, wrap in ipairs {
        function(event) return event end,
        function(event) return '{"schema":{},"payload":' .. event .. "}" end,
        function(event)
          local quoted = event:gsub("\n", ""):gsub('"', '\\"')
          return '{"partition":0,"offset":1,"key":null,"payload":"' .. quoted .. '"}'
        end,
      } do
        local input = {}
        for i, event in ipairs(events) do input[i] = wrap(event) end
        loads('9007199254740993={"id":9007199254740993,"v":1.10} '
          .. 'b={"id":"b","v":2} b- c={"id":"c","v":3} c-',
          "a", table.concat(input), "--changelog=debezium", "-kid")
        assert.equal(1700000000007, last().timestamp)
      end
    end)

    it("applies Maxwell's events, with a composite key", function()
      local input = ([[
        {"type":"table-create",@,"ts":1700000000000,"def":{}} {"type":"bootstrap-start",@,"data":{}}
        {"type":"bootstrap-insert",@,"ts":1,"data":{"a":1,"b":"x","v":1}}
        {"type":"update",@,"ts":2,"data":{"a":1,"b":"x","v":2},"old":{"v":1}}
        {"type":"update",@,"ts":3,"data":{"a":1,"b":"y","v":2},"old":{"b":"x"}}
        {"type":"delete",@,"ts":1700000000,"data":{"b":"\u0079","a":1,"v":2}}
      ]]):gsub("@", '"database":"d","table":"a"')
      local expected = ("X=1 X=2 X- Y=2 Y-")
        :gsub("%u", { X = '{"a":1,"b":"x"}', Y = '{"a":1,"b":"y"}' })
      loads(expected, "a", input, "--changelog=maxwell", "-ka,b", "--value=v")
      loads(expected, "a", input, "--changelog=maxwell", "-ka", "-kb", "--value=v")
      assert.equal(1700000000000, last().timestamp)
    end)

    it("deletes every key at a truncation", function()
      assert(topic:append("earlier", "v"))
      local input = debezium("c", nil, '{"id":1}') .. debezium "t" .. debezium("c", nil, '{"id":2}')
      reports(0, "line 2: a truncation deleted 2 keys", "a", input, "--changelog=debezium", "-kid")
      assert.equal('2\t{"id":2}\n', (scripts.sediment(directory, "dump", "t", "--store", "store")))
    end)

    it("applies a truncation that is out of order to older rows only", function()
      local function at(ms, id)
        return (debezium("c", nil, ('{"id":%d}'):format(id)):gsub("0007}", "000" .. ms .. "}"))
      end
      local input = at(8, 1) .. at(6, 2) .. debezium "t" .. at(6, 3)
      reports(0, "a truncation deleted 1 key", "a", input, "--changelog=debezium", "-kid")
      assert.equal('1\t{"id":1}\n', (scripts.sediment(directory, "dump", "t", "--store", "store")))
    end)

    it("warns about schema changes that remove rows of its table", function()
      local function input(ddl, name, snapshot)
        return debezium("c", nil, '{"id":1}')
          .. ('{"source":{"db":"d","table":"%s","snapshot":"%s"},"ddl":%s}')
            :format(name, tostring(snapshot), ddl)
      end
      for ddl, effect in pairs {
        ['"DROP TABLE `a` /* generated by server */"'] = "dropped",
        ['null,"tableChanges":[{"type":"DROP","id":"a"}]'] = "dropped",
        ['"/* app */ truncate\\n a"'] = "truncated",
        ['"RENAME TABLE a TO b"'] = "renamed",
        ['"ALTER TABLE a DROP PARTITION p0"'] = "changed by DROP PARTITION",
      } do
        local warning = "line 2: the table a was " .. effect
        reports(0, warning, "a", input(ddl, "b,a", false), "--changelog=debezium", "-kid")
      end
      for _, quiet in ipairs {
        input('"DROP TABLE IF EXISTS a"', "a", true),
        input('"DROP TABLE b"', "b", false),
        input('"ALTER TABLE a DROP COLUMN x"', "a", false),
      } do
        loads('1={"id":1}', "a", quiet, "--changelog=debezium", "-kid")
      end
    end)

    it("keeps tables apart", function()
      local input = debezium("c", nil, '{"id":1}') .. debezium("d", '{"id":1}', nil, "b")
      reports(1, "line 2: the input has the tables d.a and d.b",
        "a", input, "--changelog=debezium", "-kid")
      loads('1={"id":1}', "a", input, "--changelog=debezium", "-kid", "--table=d.a")
      reports(1, "no table 'c'", "a", input, "--changelog=debezium", "-kid", "--table=c")
    end)

    it("reports what it cannot apply", function()
      for input, problem in pairs {
        [debezium "d"] = "lacks the deleted row",
        [debezium("d", '{"id":null}')] = "the key column 'id' is null",
        [debezium("c", nil, '{"x":1}')] = "there is no field 'id'",
        [debezium "x"] = 'the operation "x" is not supported',
        ['{"type":"insert","data":{"id":1}}'] = "not a Debezium change event",
      } do
        assert.equal("", reports(1, problem, "a", input, "--changelog=debezium", "-kid"))
      end
      local toasted = debezium("u", nil, '{"id":1,"v":"__debezium_unavailable_value"}')
      reports(0, "REPLICA IDENTITY FULL", "a", toasted, "--changelog=debezium", "-kid")
      reports(0, "empty key", "a", debezium("d", '{"id":1,"v":""}'), "--changelog=debezium", "-kv")
      reports(2, "requires --key", "a", "", "--changelog=maxwell")
    end)
  end)
end)

describe("the order of rows", function()
  local Order = require "sediment.command.produce.order"

  it("is checked among more keys than it can remember", function()
    for _, key in ipairs { "1", "50000" } do
      local order = Order.new()
      for i = 1, 100000 do
        order:add(tostring(i), 2)
        if i == (key == "1" and 100000 or 50000) then order:add(key, 1) end
      end
      assert.matches("key ." .. key .. ". is not", order:warning(true))
    end
  end)
end)

describe("a time format", function()
  it("reads what strftime writes", function()
    math.randomseed(1)
    for _, pattern in ipairs {
      "%Y%m%d%H%M%S", "%d/%b/%Y:%T %z", "%A, %e %B %y %I:%M:%S %p", "%Y-%j %R:%S %%", "%D %r %Z",
    } do
      local parse = assert(time_format.compile(pattern))
      for _ = 1, 200 do
        local seconds = math.random(0, 2 ^ 31 - 1)
        assert.equal(seconds * 1000, parse(os.date("!" .. pattern, seconds)))
      end
    end
  end)

  it("reads fractions, zones and numbers without padding", function()
    assert.equal(1709596800120, time_format.compile "%s.%f" "1709596800.12")
    assert.equal(1709596800999,
      time_format.compile "%-d.%-m.%Y %H:%M:%S,%f%:z" "5.3.2024 1:30:00,9999+01:30")
  end)

  it("rejects impossible times and incomplete patterns", function()
    for word, pattern in pairs {
      ["30.02.2024"] = "%d.%m.%Y", ["5.3.24"] = "%d.%m.%Y", ["2024035"] = "%Y%m%d",
      ["2023 366"] = "%Y %j", ["2024 CET"] = "%Y %Z", ["2024 13 PM"] = "%Y %I %p", ["2024x"] = "%Y",
    } do
      assert.is_nil((time_format.compile(pattern)(word)), word)
    end
    for _, pattern in ipairs { "%d.%m", "%F %I:%M", "%Y-%M-%d", "%F %H:%m", "%Y %Q", "%Y%" } do
      assert.is_nil((time_format.compile(pattern)), pattern)
    end
  end)
end)
