local commands = require "commands"
local scripts = require "scripts"
local support = require "support"
local tuple = require "sediment.format.tuple"

describe("sediment produce", function()
  local directory, store, topic

  before_each(function()
    directory, store = commands.begin()
    topic = store:topic("t", { cleanup_policy = "compact" })
  end)
  after_each(support.cleanup)

  -- Returns the new records as words, stderr and the exit status.
  local function produce(input, ...)
    local from, name, words = topic:latest(), input:find "^{" and "a.json" or "a.csv", {}
    commands.write(input, name)
    local _, stderr, status =
      scripts.sediment(directory, "produce", "t", name, "--store=store", ...)
    for _, key, value in topic:records { from = from, format = "string" } do
      words[#words + 1] = (tuple.text(key) or key) .. "=" .. value
    end
    return table.concat(words, " "), stderr, status
  end

  local function loads(expected, input, ...)
    assert.same({ expected, "", 0 }, { produce(input, "-q", ...) })
  end

  local function reports(status, expected, ...)
    local words, stderr, actual = produce(...)
    assert.matches(expected, stderr, 1, true)
    assert.equal(status, actual)
    return words
  end

  it("warns if the last row is called Total", function()
    reports(0, "line 3: the last row begins with", "k,n\na,1\nTotal,1", "-kk", "--numbers=n")
    loads('Total={"k":"Total","n":3} a={"k":"a","n":1}', "k,n\nTotal,3\na,1", "-kk", "--numbers=n")
  end)

  it("types the named columns and keeps their digits", function()
    loads('9007199254740993={"k":9007199254740993,"z":"01","n":14.10,"b":true} '
      .. '2={"k":2,"z":null,"n":-0.5} 3={"k":3,"z":"","n":null,"b":false}',
      "k,z,n,b,\n9007199254740993,01,14.10,Yes,\n2,NA,-.5,,\n3,,NA,0,\n",
      "-kk", "--numbers=k,n", "--booleans=b", "--null=NA")
    loads('a={"k":"a","n":null}', "k,n,\na,,\n", "-kk", "--text=k", "--null", "")
    reports(1, "needs a key", "k\nNA\n", "-kk", "--null=NA")
  end)

  it("names --null if that has blanked a key", function()
    for _, key in ipairs { "-kk", "-kk,n" } do
      reports(1, "--null also applies to keys", "k,n\nNA,1\n", key, "--null=NA")
    end
    assert.not_matches("%-%-null", (select(2, produce("k,n\n,1\n", "-kk"))))
  end)

  it("names the plus sign of a number that it rejects", function()
    reports(1, "plus sign", "k,n\na,+2.0\n", "-kk", "--numbers=n")
  end)

  it("appends nothing of a file with a value that does not fit", function()
    for bad in ('007 0x1F "1,5" "1,200" NaN - . 5. +1 1e999 1.2.3'):gmatch "%S+" do
      local words = reports(1, "line 3: column 'n'", "k,n\na,1\nb," .. bad, "-kk", "--numbers=n")
      assert.equal("", words)
    end
    reports(1, "line 2: column 'b': '2'", "k,b\na,2", "-kk", "--booleans=b")
  end)

  it("rejects options that cannot apply", function()
    reports(1, "no field 'x'", "k\n1", "-kk", "--numbers=k,x")
    reports(1, "two types", "k\n1", "-kk", "--numbers=k", "--booleans=k")
    reports(2, "requires --format csv", '{"k":1}', "-kk", "--numbers=k")
    reports(2, "--value", "k\n1", "-kk", "--numbers=k", "--value=k")
    reports(1, "--key-format", "a,b\n1,2", "-ka,b", "--key-format=int32")
  end)

  it("needs the decimal mark of a file with semicolons", function()
    loads('a={"k":"a","n":12}', "k;n\na;12", "-kk", "--numbers=n")
    for field, number in pairs { ["1,200"] = "1.200", ["-,50"] = "-0.50" } do
      local input = "k;n\na;" .. field
      reports(1, "--decimal-mark", input, "-kk", "--numbers=n")
      loads('a={"k":"a","n":' .. number .. "}", input, "-kk", "--numbers=n", "--decimal-mark=,")
    end
    reports(1, "--decimal-mark", "k;n\na;1.200", "-kk", "--numbers=n")
    loads('a={"k":"a","n":1.200}', "k;n\na;1.200", "-kk", "--numbers=n", "--decimal-mark=.")
    for bad in ("1.5 1.200 1.200,5"):gmatch "%S+" do
      reports(1, "column 'n'", "k;n\na;" .. bad, "-kk", "--numbers=n", "--decimal-mark=,")
    end
  end)

  it("doubts a column in which all fractions may be thousands", function()
    local input, doubt = "k,a\nx,25.000\ny,7", "line 2: column 'a': the point in 25.000 may"
    assert.equal("", reports(1, doubt, input, "-kk"))
    reports(0, doubt, input, "-kk", "--numbers=a", "--text=k")
  end)

  it("warns about a numeric key that a join would miss", function()
    reports(0, "1e3 is stored as written", "k\n1e3", "-kk", "--numbers=k")
  end)

  describe("with a topic that has never had a record", function()
    -- Returns the last record's value and stderr.
    local function pipe(input, ...)
      commands.write(input, "piped")
      local command =
        scripts.sediment_command(directory, "produce", "t", "--store=store", "-fcsv", "-kk", ...)
      local said = scripts.shell(("cat '%s/piped' | (%s) 2>&1"):format(directory, command))
      return topic:latest() > 0 and topic:record(topic:latest() - 1).value or nil, said
    end

    it("types a file by all its rows, and keeps the types for files and pipes", function()
      local input = "k,n,paid,zip\na,1,false,5\nb,2.5,TRUE,05\n"
      reports(0, "numbers: n; booleans: paid; text: k, zip\n", input, "-kk")
      loads('c={"k":"c","n":3,"paid":true,"zip":"7"}', "k,n,paid,zip\nc,3,true,7\n", "-kk")
      assert.equal('{"k":"d","n":4,"paid":false,"zip":"8"}', (pipe "k,n,paid,zip\nd,4,false,8\n"))
      assert.equal("", reports(1, "pass --text n", "k,n\ne,5\nf,05\n", "-kk"))
      assert.equal("string", topic:config().format)
    end)

    it("asks once for the types of a pipe whose first row has a number or a flag", function()
      local input = "k,n,paid,zip,at\n1,5,false,7,1790000000000\n"
      local value, said = pipe(input, "--timestamp=at")
      assert.is_nil(value)
      assert.matches("line 2: .*pass %-%-numbers n,zip %-%-booleans paid, or .* %-%-text", said)
      assert.matches("pass %-%-numbers zip,n,", (select(2, pipe(input, "--numbers=n",
        "--booleans=paid", "--timestamp=at"))))
      local row = '{"k":"1","n":5,"paid":false,"zip":"7","at":"1790000000000"}'
      assert.equal(row, (pipe(input, "--timestamp=at", "--numbers=n", "--booleans=paid",
        "--text=zip")))
      assert.equal(row, (pipe(input)))
      assert.equal(2, topic:latest())
    end)

    it("keeps a column as text that a pipe has stored so", function()
      assert.equal('{"k":"b","v":"5"}', (pipe "k,v\na,x\nb,5\n"))
      loads('c={"k":"c","v":"6"}', "k,v\nc,6\n", "-kk")
    end)

    it("stops at the first number or flag in a column that has been empty", function()
      local value, said = pipe "k,n,note\na,,\nb,NA,x\nc,,5\nd,9,y\n"
      assert.equal('{"k":"c","n":"","note":"5"}', value)
      assert.matches("line 5: column 'n' now has numbers.*pass %-%-numbers n, or %-%-text n", said)
      assert.equal("", reports(1, "pass --numbers n, or --text n", "k,n\nd,9\n", "-kk"))
      loads('d={"k":"d","n":9}', "k,n\nd,9\n", "-kk", "--numbers=n")
    end)

    it("forgets the types of a run that has appended nothing", function()
      reports(1, "needs a key", "k,v\n,5\n", "-kk")
      loads('a={"k":"a","v":"x"}', "k,v\na,x\n", "-kk")
    end)
  end)

  it("lets the options decide in a topic that has records but no saved types", function()
    loads('a={"k":"a","n":1}', '{"k":"a","n":1}', "-kk")
    local input = "k,n,b\nb,2,NA\n"
    loads('b={"k":"b","n":2,"b":null}', input, "-kk", "--numbers=n", "--booleans=b", "--null=NA")
    loads('b={"k":"b","n":"2","b":"NA"}', input, "-kk")
    reports(0, "stored as text; to type them, pass --numbers n\n", input, "-kk")
  end)

  it("asks once for the types in a topic that has records and a declared format", function()
    loads('a={"k":"a","n":1}', '{"k":"a","n":1}', "-kk")
    assert(topic:alter { format = "json" })
    local input = "k,n,b\nb,2,false\n"
    assert.equal("", reports(1, "pass --numbers n --booleans b, or", input, "-kk"))
    loads('b={"k":"b","n":2,"b":false}', input, "-kk", "--numbers=n", "--booleans=b")
    loads('b={"k":"b","n":2,"b":false}', input, "-kk")
    assert.equal("", reports(1, "surrogate", '{"k":"c","v":"\\ud83d"}', "-kk"))
  end)

  it("takes one piped line that has its key for no CSV, but waits for a second one", function()
    local command = scripts.sediment_command(directory, "produce", "t", "--store=store", "-k17")
    local function pipe(writer)
      return scripts.shell(("(%s) | (%s) 2>&1"):format(writer, command))
    end
    assert.matches("pass %-%-format csv", pipe "echo 17,paid; sleep 0.3; echo a,b")
    assert.matches("1 record appended", pipe "echo 17,paid; echo")
    assert.equal("17,paid", topic:record(0).value)
  end)

  it("takes --columns, and makes a tuple of a repeated --key", function()
    loads('[7,1]={"a":7,"b":1} [7,2]={"a":7,"b":2}', "7,1\n7,2\n", "--columns=a,b", "-ka", "-kb")
  end)

  it("writes in the formats that the topic declares, but appends a dump as it is", function()
    local sums = assert(store:topic("sums", { format = "int64", key_format = "int32" }))
    commands.write("k,v\n5,1200\n", "a.csv")
    support.succeeded(scripts.sediment(directory, "produce", "sums", "a.csv", "-kk", "--value=v",
      "--store=store"))
    local dump = scripts.sediment(directory, "cat", "sums", "--json", "--store=store")
    local row = scripts.sediment(directory, "get", "sums", "5", "--json", "--store=store")
    commands.write(dump .. row, "a.json")
    support.succeeded(scripts.sediment(directory, "produce", "sums", "a.json", "--store=store"))
    for offset = 0, 2 do
      assert.same({ "5", 1200 }, { sums:record(offset).key, sums:record(offset).value })
    end
  end)

  describe("with a key of several columns", function()
    it("writes the same tuples from CSV and JSON", function()
      loads('[1,"2"]=x', "a,b,v\n1,2,x", "-ka,b", "--text=b", "--value=v")
      loads('[1,"2"]=y', '{"a":1,"u":{"b":"2"},"v":"y"}', "-ka,u.b", "--value=v")
      loads('[1,"2"]=1', "a,b\n1,2", "-ka,b", "--numbers=a", "--value=a", "--key-format=tuple")
    end)

    it("finds the header below a title", function()
      loads('[1,2]={"a":1,"b":2,"v":"x"}', "My,own,title\na,b,v\n1,2,x", "-ka,b")
    end)

    it("prefers a column whose name has the comma", function()
      loads("k=1", 'a,b,"A, b"\n1,2,k', "-ka,b", "--value=a")
      loads("k=1", '{"u":{"a,b":"k"},"v":1}', "-ku.a,b", "--value=v")
    end)

    it("rejects parts that a tuple cannot hold", function()
      reports(1, "in column 'b'", "a,b\n1,", "-ka,b", "--numbers=b")
      reports(1, "in column 'b'", "a,b\n1,t", "-ka,b", "--booleans=b")
      reports(1, "not valid", '{"a":1,"b":1e999}', "-ka,b")
    end)

    it("warns of an empty part, with which rows may replace each other", function()
      reports(0, "line 3: the key has an empty column 'a'", "a,b\nx,1\n,2", "-ka,b")
    end)

    it("rejects other types than those of the present keys", function()
      for _, key in ipairs { "1", tuple.bytes { 1, "2" }, tuple.bytes { 1, 2, 3 } } do
        assert(topic:append(key, "x"))
        assert.equal("", reports(1, "other types", "a,b\n1,2", "-ka,b", "--numbers=a,b"))
        assert(topic:append(key, nil))
      end
      local input = '{"a":1,"b":2}\n{"a":"1","b":2}'
      assert.equal("[1,2]=2", reports(1, "line 2", input, "-ka,b", "--value=b"))
    end)

    it("takes a stored 64-bit id for either type", function()
      local input, row = "a,b\n18446744073709551615,x", '[18446744073709551615,"x"]=x'
      loads(row, input, "-ka,b", "--value=b")
      loads(row, input, "-ka,b", "--value=b", "--numbers=a")
      loads(row, input, "-ka,b", "--value=b")
    end)
  end)
end)
