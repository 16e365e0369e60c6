-- The option `fields`: a function gets only those members of a row.
local fixture = require "view.fixture"
local sediment = require "sediment"

local build, failures, put, rows = fixture.build, fixture.failures, fixture.put, fixture.rows

local LARGE = "12345678901234567890"

local store

local function itself(row) return row end

local function put_texts(texts)
  local tbl = assert(store:kv "rows")
  for key, text in pairs(texts) do assert(tbl:put(key, text)) end
  assert(tbl:close())
end

local function texts_of(name)
  local texts = {}
  for _, key, text in store:topic(name):records() do texts[key] = text end
  return texts
end

-- A build decodes its rows in another way than a change does, so each case takes both.
local function in_build_and_change(views, texts, check)
  put_texts(texts)
  build(views, 1)
  check()
  for key in pairs(texts) do put("rows", { [key] = false }) end
  build(views, 1)
  assert.same({}, texts_of "v")
  put_texts(texts)
  build(views, 1)
  check()
end

local function select_ab() return { from = "rows", fields = { "a", "b" }, map = itself } end

describe("fields", function()
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  it("gives a function only the declared members, with their nested values and digits", function()
    local cases = {
      plain = { '{"a":1,"x":2,"b":"s"}', '{"a":1,"b":"s"}' },
      nested = { '{"x":{"a":9},"a":{"x":[1,null,[]]}}', '{"a":{"x":[1,null,[]]}}' },
      missing = { '{"x":1,"a":null}', "{}" },
      empty = { "{}", "{}" },
      spaced = { ' {\n"b" : false , "x" : [ ] }\t', '{"b":false}' },
      repeated = { '{"a":1,"b":1,"a":2,"b":null}', '{"a":2}' },
      escaped = { '{"\\u0061":"\\"","\\u0078":"\\ud83d\\ude00","a\\u0000":1}', '{"a":"\\""}' },
      digits = { '{"a":1.50,"b":' .. LARGE .. ',"x":1}', '{"a":1.50,"b":' .. LARGE .. "}" },
      lenient = { '{"x":"a\tb","y":nan,"a":1.50}', '{"a":1.50}' },
    }
    local texts, expected = { null = "null" }, {}
    for key, case in pairs(cases) do texts[key], expected[key] = case[1], case[2] end
    in_build_and_change({ v = select_ab() }, texts, function()
      assert.same(expected, texts_of "v")
    end)
  end)

  it("fails a row as a view without them does if another member is malformed", function()
    local texts = {
      comma = '{"a":1,"x":[1,]}', cut = '{"a":1,"x":"', escape = '{"a":1,"x":"\\q"}',
      high = '{"a":1,"x":"\\ud83d"}', low = '{"a":1,"\\ude00":1}', number = '{"x":01,"a":1}',
      rest = '{"a":1} x', deep = '{"a":1,"x":' .. ("["):rep(1000) .. ("]"):rep(1000) .. "}",
    }
    local views = { v = select_ab(), whole = { from = "rows", map = itself, on_error = "skip" } }
    views.v.on_error = "skip"
    in_build_and_change(views, texts, function()
      assert.same({}, rows "v")
      assert.same(failures "whole", failures "v")
      for key in pairs(texts) do assert(failures("v")["row/" .. key], key) end
    end)
  end)

  it("fails a row that is no object", function()
    local views = { v = select_ab() }
    views.v.on_error = "skip"
    in_build_and_change(views, { array = "[]", number = "5", string = '"{}"' }, function()
      for _, kind in ipairs { "array", "number", "string" } do
        assert.matches("needs rows that are objects.* " .. kind, failures("v")["row/" .. kind])
      end
    end)
  end)

  it("fails a row whose function reads another name, even one that the row lacks", function()
    put("rows", { k1 = { a = 1, x = 2 }, k2 = { a = 2 }, k3 = { a = 3 } })
    local views = { v = { from = "rows", fields = { "a", "b" }, map = function(row)
      return row.b or row.a == 3 or row.x
    end } }
    fixture.build_failing("fields_spec.lua:%d+: the function reads the member 'x', which is not in",
      views, 1)
    fixture.raises("row 'k2'.* 'x'", fixture.get, "v", "k2")
    assert.is_true(fixture.get("v", "k3"))
  end)

  it("lets a function iterate over its row, add to it, emit it and join whole rows", function()
    put("rows", { k1 = { a = "k2", x = 1 }, k2 = { b = 2, x = 7 } })
    build({ v = { from = "rows", with = { "rows" }, fields = { "a" }, collect = function(row, view)
      local names = {}
      for name in pairs(row) do table.insert(names, name) end
      row.joined = view:get("rows", row.a)
      row.names = table.concat(names)
      view:emit("all", row)
    end } }, 1)
    local first = { a = "k2", names = "a", joined = { b = 2, x = 7 } }
    assert.same({ all = { first, { names = "" } } }, rows "v")
  end)

  it("applies to the rows of another view, and can be empty", function()
    put("rows", { k1 = { a = 1 }, k2 = { a = 2 } })
    build({
      pairs = { from = "rows", map = function(row) return { a = row.a, x = 0 } end },
      v = { from = "pairs", fields = { "a" }, map = itself },
      count = { from = "rows", fields = {}, sum = function(_, view) view:emit("all", 1) end },
    }, 1)
    assert.same({ k1 = { a = 1 }, k2 = { a = 2 } }, rows "v")
    assert.equal(2, rows("count").all.sum)
  end)

  it("applies to another format, and fails rows without one", function()
    put("rows", { k = { a = { 1 }, x = 2 } })
    local script = fixture.script({ v = select_ab() }, 1)
    script.format = "connect"
    assert(fixture.drain(script))
    assert.same({ k = { a = { 1 } } }, rows "v")

    script.format, script.schema = nil, 2
    fixture.fails("script", "the input has no format", script)
  end)

  it("is a part of the script, apart from its order", function()
    put("rows", { k = { a = 1, b = 2, ab = 3 } })
    local function build_with(names)
      fixture.take_log()
      build({ v = { from = "rows", fields = names, map = itself } }, 1)
      return fixture.take_log():find "the script has changed" ~= nil
    end
    build_with { "a", "b" }
    assert.is_false(build_with { "b", "a", "a" })
    assert.is_true(build_with { "ab" })
    assert.same({ k = { ab = 3 } }, rows "v")
    assert.is_true(build_with(nil))
    assert.same({ k = { a = 1, b = 2, ab = 3 } }, rows "v")
  end)

  it("is checked by a dry run", function()
    put("rows", { k = { a = 1, x = 2 } })
    fixture.write_script 'v = { from = "rows", fields = { "a" }, map = function(r) return r.x end }'
    local out, err, status = fixture.sediment("run", "views.lua", "--dry-run")
    assert.matches("reads the member 'x'", out .. err)
    assert.equal(1, status)
  end)

  it("must be a list of names", function()
    for _, names in ipairs { "a", { a = true }, { 1 }, { sediment.null } } do
      local views = { v = { from = "rows", fields = names, map = itself } }
      assert.error_matches(function() assert(store:job(fixture.script(views))) end, "v: fields: ")
    end
  end)
end)
