-- The JSON encoder of views, whose text depends only on the value.
local Random = require "lifecycle.random"
local cjson = require "cjson"
local json = require "sediment.format.json"

describe("the sorted JSON encoder", function()
  local decode, encode = json.new_sorted()

  it("sorts the members of objects at any depth, and leaves arrays in order", function()
    assert.equal('{"":0,"a":[3,{"x":1,"y":{}},2],"ab":{"m":"},","n":true},"b":null}', encode {
      b = cjson.null, ab = { n = true, m = "}," }, a = { 3, { y = {}, x = 1 }, 2 }, [""] = 0,
    })
    assert.equal('{"only":1}', encode { only = 1 })
  end)

  it("writes one text for any order of insertion, also while its buffer grows", function()
    local random, members = Random.new(1), {}
    for i = 1, 300 do members[i] = ('"k%03d":"%s"'):format(i, ("v"):rep(i * 3)) end
    local expected = "{" .. table.concat(members, ",") .. "}"
    for _ = 1, 5 do
      local order, object = {}, {}
      for i = 1, #members do table.insert(order, random:int(1, i), i) end
      for _, i in ipairs(order) do object[("k%03d"):format(i)] = ("v"):rep(i * 3) end
      assert.equal(expected, select(2, json.new_sorted())(object))
    end
    assert.equal(expected, encode(decode(expected)))
  end)

  it("writes a number the same way whether it is an integer or a float", function()
    assert.equal("[3,1099511627776,0.1]", encode { 6 / 2, 2 ^ 40, 0.1 })
  end)

  it("rejects what JSON cannot hold, and works afterwards", function()
    for _, bad in ipairs { print, 0 / 0, "\255" } do
      assert.has_error(function() encode { a = 1, b = { c = bad, d = 2 } } end)
    end
    assert.equal('{"a":1,"b":2}', encode { b = 2, a = 1 })
  end)
end)
