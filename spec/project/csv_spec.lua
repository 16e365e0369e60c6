local csv = require "sediment.csv"
local disk = require "disk"
local scripts = require "scripts"

describe("the CSV reader", function()
  local function read(source, options)
    local rows, reader, message = {}, csv.reader(source, options)
    while reader do
      local row
      row, message = reader:read()
      if not row then break end
      rows[#rows + 1] = reader.line .. ":" .. table.concat(row, "|")
    end
    return message or table.concat(rows, " ")
  end

  it("reads quotes, empty fields and all line ends, wherever a chunk ends", function()
    local text = 'a,,"b,""c"""\r\n\r\n"x\r\ny", z ,\r5" disk,""\n""'
    for size = 1, #text do
      local at = 1 - size
      local file = { read = function()
        at = at + size
        return at <= #text and text:sub(at, at + size - 1) or nil
      end }
      assert.equal('1:a||b,"c" 3:x\r\ny| z | 5:5" disk| 6:', read(file))
    end
  end)

  it("detects the dialect", function()
    assert.equal("1:a|b 2:1,5|2,5", read "\239\187\191a;b\n1,5;2,5\n")
    assert.equal("1:x, y 2:a|b 3:1|2", read "x, y\na\tb\n1\t2")
    assert.equal("1:a|b, c, d 2:1|x, y, z", read "a\tb, c, d\n1\tx, y, z")
    assert.equal("1:a|b|\tc 2:1|2|\t3", read "a,b,\tc\n1,2,\t3")
    assert.equal("2:a,b|c", read "sep=^\r\na,b^c")
    assert.equal("1:a| b", read(' a ] " b" ', { delimiter = "]", trim = true }))
  end)

  it("takes another quote, or none", function()
    assert.equal([[1:a,'b'|"c"]], read([['a,''b''',"c"]], { quote = "'" }))
    assert.equal("1:5%|b", read("%5%%%,b", { quote = "%" }))
    assert.equal('1:"a|b" 2:"c|d', read('"a,b"\n"c,d', { quote = false }))
    assert.has_error(function() csv.reader("", { quote = "ab" }) end)
  end)

  it("keeps stray quotes as text, wherever a chunk ends", function()
    local text = '"a" b\t"c\t""d"""\r\n"e\tf\n"g" \t"h""\n'
    for size = 1, #text do
      local at = 1 - size
      local file = { read = function()
        at = at + size
        return at <= #text and text:sub(at, at + size - 1) or nil
      end }
      local options = { delimiter = "\t", stray_quotes = true, trim = true }
      assert.equal('1:"a" b|c\t"d" 2:"e|f 3:g|"h""', read(file, options))
    end
    local options = { stray_quotes = true, max_row_bytes = 6 }
    assert.equal('1:"a|b 2:c|d 3:e|f"', read('"a,b\nc,d\ne,f"\n', options))
  end)

  it("does not take a quote for a stray one if a later chunk closes it", function()
    local chunks = { 'a\t"b\n', 'c"\n' }
    local file = { read = function() return table.remove(chunks, 1) end }
    assert.equal("1:a|b\nc", read(file, { delimiter = "\t", stray_quotes = true }))
  end)

  it("reports malformed input", function()
    assert.equal("line 2: field 2 has no closing quote", read 'a,b\n1,"2\n')
    assert.equal("line 1: field 1 has text after its closing quote", read '"a"b')
    assert.matches("exceeds 3 bytes", read("abcde", { max_row_bytes = 3 }))
    assert.matches("UTF%-16", read "\255\254a\0")
    assert.equal("EIO", read { read = function() return nil, "EIO" end })
  end)
end)

describe("the examples' input", function()
  local ecb, directory = dofile(scripts.root .. "/examples/ecb.lua"), nil
  before_each(function() directory = scripts.directory() end)
  after_each(function() scripts.remove(directory) end)

  local function saved(text)
    disk.write(directory .. "/it's a file", text)
    return directory .. "/it's a file"
  end

  it("has the same rates however it was saved", function()
    for _, text in ipairs {
      "Date,USD,JPY\r\n2024-01-03,,156.16\r\n2024-01-02,1.09,155.68\r\n2024-01-01,N/A,N/A",
      "Rates\n\njpy;Note;usd;date\n155,68;x;1,09;02.01.2024\n;;;\n156,16;;n/a;03.01.2024\n",
      'Date, USD, JPY, \n2 January 2024, "1.09", 1.5568E+02, \n2024/01/03, -, 156.16\n',
    } do
      assert.same({ { ms = 1704153600000, rates = { USD = "1.09", JPY = "155.68" } },
        { ms = 1704240000000, rates = { JPY = "156.16" } } }, (ecb.days(saved(text), -1)))
    end
  end)

  it("is rejected with the line when a rate would be a guess", function()
    for row, problem in pairs {
      ["01/02/2024,1"] = "day/month or month/day", ["2024-02-30,1"] = "not a date",
      ['2024-01-02,"1,234"'] = "thousands", ["2024-01-02,nan"] = "not a positive number",
      ["2024-01-02"] = "row has 1", ["2024-01-02,1,5"] = "row has 3",
      ["2024-01-01,2"] = "also on line 2",
    } do
      local _, message = ecb.days(saved("Date,USD\n2024-01-01,1\n" .. row), -1)
      assert.matches("line 3: .*" .. problem, message)
    end
  end)

  it("is resumed by rates_cache.lua after the last day, not the last run", function()
    local script, text = scripts.root .. "/examples/rates_cache.lua", "Date,USD\n2024-01-02,1.1\n"
    scripts.run(directory, script, "store", saved(text))
    assert.matches("1 new days.*USD 1.2",
      (scripts.run(directory, script, "store", saved(text .. "2024-01-03,1.2\n"))))
  end)

  it("of cdc.lua may have blank lines and snapshot rows with one LSN", function()
    local event = '{"key":{"id":%d},"value":{"op":"r","after":{},"source":{"lsn":5}}}\r\n\r\n'
    local function run(text)
      return (scripts.run(directory, scripts.root .. "/examples/cdc.lua", "store", saved(text)))
    end
    assert.matches("2 applied, 1 known", run("\239\187\191" .. event:rep(3):format(1, 2, 1)))
    assert.matches(":2: key.id must be", run "\n{}")
  end)
end)
