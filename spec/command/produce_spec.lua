local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"
local times = require "sediment.base.times"

describe("sediment produce", function()
  local directory, store, topic

  before_each(function()
    directory, store = commands.begin()
    topic = store:topic("t", { retention_ms = -1, max_message_bytes = 300000 })
  end)
  after_each(support.cleanup)

  -- Returns the new records as words, stderr and the exit status.
  local function produce(input, ...)
    local from = topic:latest()
    commands.write(input, "in")
    local _, stderr, status =
      scripts.sediment(directory, "produce", "t", "in", "--store", "store", ...)
    return support.words(topic:records { from = from }), stderr, status
  end

  it("syncs by flush.ms while its input stays open", function()
    assert(topic:alter { flush_ms = 10 })
    local command = scripts.sediment_command(directory, "produce", "t", "--store", "store", "-q")
    local input = assert(io.popen(command, "w"))
    finally(function() input:close() end)
    assert(input:write "first line\n" and input:flush())
    local function durable() return topic:stats().partitions[0].durable_offset end
    for _ = 1, 3000 do
      if durable() == 0 then require("sediment.core").sleep_ms(10) end
    end
    assert.equal(1, durable())
  end)

  local function fails(expected, ...)
    local _, stderr, status = produce(...)
    assert.matches(expected, stderr, 1, true)
    assert.equal(1, status)
  end

  it("appends lines, with or without keys", function()
    assert.equal("nil=a\0b nil= c nil=d", (produce "\239\187\191a\0b\r\n \n c\nd"))
    assert.equal("a=1:2 b-", (produce("a:1:2\r\n\nb:\n", "-K:", "-Z")))
    assert.equal("k-", (produce("\n", "--key", "k", "-Z", "-H", "a=b")))
    assert.same({ { "a", "b" } }, support.contents(topic)[6].headers)
  end)

  it("joins what a read boundary splits", function()
    local long = ("x"):rep(32766)
    assert.equal("nil=" .. long:rep(3), (produce(long:rep(3) .. "\n")))
    assert.equal(
      "nil=" .. long .. "😀",
      (produce("\255\254" .. long:gsub(".", "%0\0") .. "\61\216\0\222"))
    )
    for cut = 7, 23, 4 do
      local input = (" "):rep(65536 - cut) .. '{"k":1.5e3,"v":"\\u00e9"}'
      assert.equal("1.5e3=é", (produce(input, "-f", "json", "-k", "k", "--value", "v")))
    end
  end)

  it("reads CSV as people save it", function()
    local clean = "id,name\n1,Ana\n2,Rui\n"
    for _, input in ipairs {
      "\239\187\191" .. clean:gsub("\n", "\r\n"):gsub("%w+", '"%0"'),
      "\254\255" .. clean:gsub(",", "\t"):gsub(".", "\0%0"),
      "Users;\n;\n" .. clean:gsub(",", ";") .. "\n;\n",
    } do
      assert.equal(
        'nil={"id":1,"name":"Ana"} nil={"id":2,"name":"Rui"}',
        (produce(input, "-f", "csv"))
      )
    end
    local input = 'Users, 2026\nID,Name,Day\n1,"A,\n""B""",1970-01-02\n'
    assert.equal(
      '1=A,\n"B"',
      (produce(input, "-f", "csv", "-k", "id", "--value", "name", "--timestamp", "day"))
    )
    assert.equal(86400000, support.contents(topic)[7].timestamp)
  end)

  it("fails when rows with fields are read as lines", function()
    fails("pass --format csv", '"ID"\tname\r\n1\tAna\r\n', "--key", "id")
    fails("pass --format json", '[\n{"id": 1}]', "--key", "id")
    fails("pass --format csv", "a,b,c\n1,2,3\n", "--key=a,b")
    assert.equal(0, topic:latest())
    assert.equal("id=id,name", (produce("id,name\n", "--key", "id", "-f", "lines")))
    assert.equal("id=valid,idle", (produce("valid,idle\n", "--key", "id")))
    assert.equal("on=on", (produce("on\n", "--key", "on")))
    assert.equal(2, select(3, produce("a\n", "-ka", "-kb")))
  end)

  it("treats lines alike with and without a header", function()
    local input = "a::1::2\r\n::\n \n\r\nb::\r\nc:: \n"
    for _, words in ipairs { { "-K::" }, { "-K::", "-Z" }, { "-kk" }, { "-kk", "-Z" }, { "-Z" } } do
      -- A deadline takes the general path.
      local expected = produce(input, "-Hsediment.expires=9000000000000", words[1], words[2])
      assert.equal(expected, (produce(input, words[1], words[2])))
      assert.equal(expected, (produce(input, "-Ha=b", words[1], words[2])))
    end
    fails("line 3: the key delimiter '::' is missing (1 record", "a::1\n\nb:2\nc::3\n", "-K::")
  end)

  it("reads concatenated files that each have a byte order mark", function()
    local mark = "\239\187\191"
    assert.equal("1=2 1=2", (produce((mark .. "a,b\n1,2\n"):rep(2), "-fcsv", "-ka", "--value=b")))
    assert.equal("nil={} nil={}", (produce((mark .. "{}\n"):rep(2), "-fjson")))
    assert.equal("nil=a nil=a", (produce(("\255\254a\0\n\0"):rep(2))))
    assert.equal("nil=a" .. mark .. " nil=\239", (produce("a" .. mark .. "\n\239")))
    for cut = 0, 3 do
      assert.equal("nil=a", (produce(("\n"):rep(65536 - cut) .. mark .. "a")))
    end
  end)

  it("warns when the first row of data looks like a header", function()
    local function stderr(input) return (select(2, produce(input, "-f", "csv"))) end
    assert.matches("line 2: .*%-%-header%-line 2", stderr "Rates, monthly\nid,rate\na,1\nb,2\n")
    assert.matches("line 3: .*%-%-header%-line 3", stderr "Report\n\nid\n1\n2\n")
    assert.not_matches("warning", stderr "id,rate\n1,n/a\n2,1\n3,2\n")
    assert.not_matches("warning", stderr "id,rate\na,\nb,1\nc,2\n")
    fails("no header at or after line 5", "a,b\n1,2\n", "-f", "csv", "--header-line", "5")
  end)

  it("truncates fractions of a millisecond", function()
    for unit, time in pairs {
      s = "1700000000.1239",
      ms = "1700000000123.999",
      us = "1700000000123999",
      ns = "1700000000123999999",
    } do
      produce("t\n" .. time, "-f", "csv", "--timestamp", "t", "--timestamp-unit", unit)
      assert.equal(1700000000123, table.remove(support.contents(topic)).timestamp)
    end
    produce('{"key":"k","value":"v","offset":0,"timestamp":5}', "-fjson", "--timestamp-unit=s")
    assert.equal(5000, table.remove(support.contents(topic)).timestamp)
  end)

  it("rejects an endless row without parsing all of it", function()
    fails("line 1: the row has over 100000 fields", (","):rep(200000), "-f", "csv")
    -- The syntax error at the end shows whether the scanner got there.
    local endless = '{"a":[' .. ("1,"):rep(2 ^ 22) .. ("?"):rep(2 ^ 24)
    fails("line 1: the object exceeds", endless, "-fjson")
    local large = '{"a":"' .. ('\\"}{\\\\'):rep(2 ^ 18) .. '","k":1}\n'
    assert.equal("1=1 1=1", (produce(large:rep(2), "-fjson", "-kk", "--value=k")))
  end)

  it("suggests a delimiter that it does not detect", function()
    assert.matches("pass %-%-delimiter '|'", (select(2, produce("id|name\n1|Ana\n", "-f", "csv"))))
    assert.equal(2, select(3, produce("a\n", "-f", "csv", "--delimiter", "||")))
    fails("pass --delimiter '|'", "id|name\n1|Ana\n", "-f", "csv", "-k", "id")
  end)

  it("keeps the numbers and the order of JSON rows", function()
    local input = '[\n {"z": "a b", "user": {"id": 9007199254740993}}\n]'
    assert.equal(
      '9007199254740993={"z":"a b","user":{"id":9007199254740993}}',
      (produce(input, "-f", "json", "-k", "user.id"))
    )
  end)

  it("reads back the output of cat --json", function()
    local source = store:topic("source", {})
    source:append(
      "\255k",
      "\0\1\254\255",
      { headers = { { "a" }, { "\200", "\201b" }, { "a", "" } } }
    )
    source:append('é\n"\\', nil, { timestamp = times.exact(1700000000) })
    source:append(nil, "", { timestamp = -1 })
    source:append("", "null", { timestamp = 0 })
    produce(
      scripts.sediment(directory, "cat", "source", "--store", "store", "--json"),
      "-f",
      "json"
    )
    support.same_contents(source, topic)
  end)

  it("reports a bad row with its line and the records before it", function()
    fails(
      "line 4: the header has 2 fields, but this row has 3 (1 record appended",
      "a,b\n1,2\n\n1,2,3\n",
      "-f",
      "csv"
    )
    fails(
      "line 3: field 2 has no closing quote (1 record appended",
      'a,b\n1,2\n1,"2\n',
      "-f",
      "csv"
    )
    fails("line 2: the text is not UTF-8", "a,b\n1,\233\n", "-f", "csv")
    fails("no field 'c'; the fields are: a, b", "a,b\n1,2\n", "-f", "csv", "-k", "c")
    fails(
      "line 2: invalid JSON: expected a value, found '01}' (1 record",
      '{}\n{"a":01}\n',
      "-f",
      "json"
    )
    fails("found the end of the input (1 record", "[{},", "-f", "json")
    fails("field 'u' is not an object", '{"u":[5]}', "-f", "json", "-k", "u.id")
    fails("levels of nesting", '{"a":' .. ("["):rep(1000), "-f", "json")
    fails("--timestamp-unit s", '{"t":1700000000}', "-f", "json", "--timestamp", "t")
    fails("in, line 3: ", "a\n\n" .. ("x"):rep(300001) .. "\nb\n")
    fails("gzip; pipe it through zcat, and pass --format", "\31\139\8\0")
    assert.equal(5, topic:latest())
  end)

  local function open_pipe(options)
    local command = scripts.sediment_command(directory, "produce", "t", "--store", "store", "-q")
    local stderr = scripts.quote(directory .. "/stderr")
    return assert(io.popen(("%s %s 2> %s"):format(command, options, stderr), "w"))
  end

  it("appends each row while its pipe is still open", function()
    for _, case in ipairs {
      { "-kk -flines", "", "v\n" },
      { "-kk -fjson", "", '{"k":1}\n' },
      { "-kk -fcsv", "k,v\n", "1,2\n" },
      { "-fcsv", "k,v\n", "1,\n" },
      { "-ftsv", "k\tv\r\n", "a\tb\r\n" },
      { "-fcsv", "Title\n\nk;v\n", '1;"a\nb"\n' },
      { "-fcsv", ",v\n", "0,a\n" },
      { "-fcsv -kcolumn3", "k,v,\n", "1,2,x\n" },
      { "-fcsv --header-line=1", "v\n", "a\n" },
    } do
      local from, pipe = topic:latest(), open_pipe(case[1])
      pipe:write(case[2])
      for i = 1, 2 do
        pipe:write(case[3])
        pipe:flush()
        assert.equal(from + i, topic:wait(from + i - 1, 30000), case[2])
      end
      pipe:close()
    end
  end)

  it("finds the same header in a pipe as in a file", function()
    assert(topic:append("k", "v")) -- The topic then saves no types.
    for _, input in ipairs {
      "Title\nSubtitle\nk,v\n1,2\n",
      "Year,2024\n\nBy,me\n\na,b,c,d\n1,2,3,4\n",
      ",Title\nk,v\na,1\nb,2\n",
      ",v\nk,x\na,1\nb,2\nc,y\n",
      '"a","b"\n"1","2",""\n"3","4",""\n"5","6"\n',
      "Rates, monthly\nid,rate\na,1\nb,2\n",
      "Rates, monthly\nid,rate\n" .. ("a,1\n"):rep(20),
    } do
      local words, stderr = produce(input, "-fcsv", "-q")
      local from, pipe = topic:latest(), open_pipe "-fcsv"
      pipe:write(input)
      pipe:close()
      assert.equal(words, support.words(topic:records { from = from }))
      assert.equal(stderr, disk.read(directory .. "/stderr"))
    end
  end)
end)
