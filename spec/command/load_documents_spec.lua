-- `sediment load` of a JSON document that has its rows in an array.
local loads = require "loads"
local support = require "support"

local ok, refuses, rows = loads.ok, loads.refuses, loads.rows

describe("sediment load of a JSON document", function()
  local store

  before_each(function()
    store = loads.begin()
    loads.file = "f.json"
  end)
  after_each(support.cleanup)

  it("takes its only array of objects, also a nested one, and keeps to it", function()
    ok('{"n":1,"tags":["x"],"errors":[],"data":{"items":[{"id":"a"}, {"id":"b"}]}}', "-kid")
    assert.equal('{"id":"a"} {"id":"b"}', rows())
    refuses("has no field 'data.items'", '{"errors":[{"id":"e"}]}')
    assert.matches("2 unchanged", ok '[{"id":"a"},{"id":"b"}]')
  end)

  it("needs --rows if it has several", function()
    local file = '{"x":[{"id":1}],"y":[{"id":2}],"data":{"rows":[{"id":3}]}}'
    refuses("pass --rows with one of: x, y, data.rows", file, "-kid")
    refuses("field 'data' is not an array", file, "-kid", "--rows=data")
    ok(file, "-kid", "--rows=data.rows")
    assert.matches("1 unchanged", ok(file))
    assert.equal('{"id":3}', rows())
  end)

  it("is a row if it has the key, is one of several, or is like the stored rows", function()
    local row = '{"l":[{"id":"a"}],"id":"o"}'
    ok(row, "-kid")
    assert.equal(row, rows())
    loads.drop()
    ok(row .. "\n" .. row, "--row-numbers")
    assert.equal(row .. " " .. row, rows())
    loads.drop()
    assert(store:kv("t"):put("1", row))
    assert.matches("1 unchanged", ok(row, "--row-numbers"))
    loads.drop()
    loads.file = "f.jsonl"
    ok(row, "--row-numbers")
    assert.equal(row, rows())
  end)

  it("refuses one that is cut off or malformed, and names the line", function()
    local start = '{"a":\n"x",\n"items":[\n{"id":1},\n'
    refuses("line 5: invalid JSON", start .. '{"id":2}]', "-kid", "--rows=items")
    refuses("line 5: invalid JSON: expected an object", start .. "2]}", "-kid")
    refuses("line 5: there is no field 'id'", start .. "{}]}", "-kid")
    refuses("another value follows", start .. '{"id":2}]} {}', "-kid", "--rows=items")
  end)

  it("refuses half of a surrogate pair, unless the table will have no format", function()
    local half, whole = '[{"id":1,"v":"\\ud83d"}]', '[{"id":1,"v":"\\ud83d\\ude00"}]'
    refuses("line 1: value: ", half, "-kid")
    ok(whole, "-kid")
    refuses("surrogate", half)
    loads.drop()
    assert(store:kv("t"):put("1", half:sub(2, -2)))
    assert.matches("1 unchanged", ok(half, "-kid"))
  end)

  it("can be larger than any row may be", function()
    local items, padding = {}, ("x"):rep(100000)
    for i = 1, 90 do items[i] = ('{"id":%d,"padding":"%s"}'):format(i, padding) end
    local array = "[" .. table.concat(items, ",\n") .. "]"
    local file = ('{"skipped":[%s],"items":%s,"count":90}'):format(array, array)
    assert.matches("90 added", ok(file, "-kid"))
  end)
end)
