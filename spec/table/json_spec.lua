-- format = "json": what a value keeps when it is read, edited and written back.
local cjson = require "cjson"
local disk = require "disk"
local json = require "sediment.format.json"
local scripts = require "scripts"
local support = require "support"

describe("a JSON value", function()
  local decode, encode = json.new()
  after_each(support.cleanup)

  local MEMBERS = {
    "[]", "{}", "[[],{},[[]]]", '{"a":[]}', "null", "[null,null]", "false", '"[] 1.5 \\" 2.0\\\\"',
    "9007199254740992", "9007199254740993", "-9223372036854775808", "18446744073709551615",
    "[1523456789012345679,1523456789012345680]", "100000000000001", "1" .. ("0"):rep(400),
    "0.1", "-12.75", "0.30000000000000004", "0.10000000000000001", "3.14159265358979323846",
    "1.0", "1.50", "1E2", "0.00001", "-0", "-0.0", "1e400", "-1e400", "1e-400", "1e300",
  }

  for _, shared in ipairs { false, true } do
    it("keeps its other members with shared = " .. tostring(shared), function()
      local topic, store = support.topic { cleanup_policy = "compact" }
      for i, member in ipairs(MEMBERS) do topic:append(i, '[1,' .. member .. "]") end
      local state = assert(store:table("t", { format = "json", shared = shared }))
      for round = 2, 3 do
        for i = 1, #MEMBERS do
          local value = state:get(i)
          value[1] = value[1] + 1
          collectgarbage "step"
          assert(state:put(i, value))
        end
        local texts = store:table "t"
        for i, member in ipairs(MEMBERS) do
          assert.equal("[" .. round .. "," .. member .. "]", texts:get(i))
        end
      end
    end)
  end

  it("is made of plain numbers, tables and cjson.null", function()
    local value = decode '[null, [ ], 2.50, 1e400, 9007199254740991, -1.25e1, "1.5"]'
    assert.same({ cjson.null, {}, 2.5, math.huge, 9007199254740991, -12.5, "1.5" }, value)
    assert.equal(cjson.null, value[1])
    assert.equal(0.1, decode "0.1")
  end)

  it("stays an array when it is emptied, and takes new numbers", function()
    local value = decode '[["a"],{"a":1},1.0,1e400]'
    value[1][1], value[2].a, value[3], value[4] = nil, nil, 0.1 + 0.2, 1
    assert.equal("[[],{},0.30000000000000004,1]", encode(value))
  end)

  it("keeps a large integer that moves within its table", function()
    local ids = decode "[1,18446744073709551614,18446744073709551615]"
    table.remove(ids, 1)
    assert.equal("[18446744073709551614,18446744073709551615]", encode(ids))
    assert.equal('["18446744073709551614"]', encode { ids[1] })
  end)

  it("is rejected if JSON cannot express it", function()
    for _, value in ipairs { { 0 / 0 }, { math.huge }, { [true] = 1 } } do
      assert.error_matches(function() encode(value) end, "Cannot serialise")
    end
    for _, text in ipairs { "[1[]]", "[1.5.5]", "{[]:1}", "[-]", "[1e]", '["\\', "[1.5,", "" } do
      assert.has_error(function() decode(text) end)
    end
  end)

  it("agrees with tonumber on random numbers", function()
    math.randomseed(tonumber(os.getenv "SEED") or 1)
    for _ = 1, 3000 do
      local number = (math.random() - 0.5) * 10 ^ math.random(-8, 22)
      local format = "%." .. math.random(0, 20) .. ({ "f", "g", "e" })[math.random(3)]
      local text = "[" .. format:format(number) .. "]"
      assert.is_true(tonumber(text:sub(2, -2)) + 0.0 == decode(text)[1] + 0.0, text)
      assert.equal(text, encode(decode(text)))
    end
  end)

  it("has a decimal point in a locale with a comma, and so have the metrics", function()
    local directory = support.foreign()
    disk.write(directory .. "s.lua", [[
      local store = assert(require("sediment").open("store", { background = false }))
      local topic = store:topic("t", { cleanup_policy = "compact" })
      local state = store:table("t", { format = "json" })
      assert(os.setlocale("comma", "numeric"))
      topic:append("a", "[1.5,2.50,0.30000000000000004]")
      assert(state:update() and topic:roll() and topic:compact())
      local value = state:get "a"
      value[4] = value[1] + value[2] / 10
      assert(state:put("a", value) and topic:roll())
      print(store:table("t"):get "a", store:metrics():match "dirty_ratio%b{} %d(%p)")
      require("sediment.command.terminal.json").print { 0.5 }]])
    disk.write(directory .. "comma.def",
      'LC_NUMERIC\ndecimal_point ","\nthousands_sep ""\ngrouping -1\nEND LC_NUMERIC\n')
    local output = scripts.shell("cd " .. scripts.quote(directory) .. [[ && {
      localedef -c -i comma.def ./comma > /dev/null 2>&1
      if [ -e comma/LC_NUMERIC ]; then LOCPATH=$PWD $SEDIMENT_LUA s.lua 2>&1; fi; }]])
    if output == "" then return pending "needs localedef" end
    assert.equal("[1.5,2.50,0.30000000000000004,1.75]\t.\n[0.5]\n", output)
  end)

  it("never has a member twice", function()
    for name, text in pairs { [42] = '{"42":1}', [1.5] = '{"1.5":1}' } do
      local value = decode(text)
      value[name] = 2
      assert.error_matches(function() encode(value) end, "twice.* read back as strings")
    end
    assert.same({ a = 1, ["42"] = 2 }, decode(encode { a = 1, [42] = 2 }))
  end)

  describe("in store:kv", function()
    local ID, NEXT_ID = "18446744073709551614", "18446744073709551615"
    local state, texts, store

    before_each(function()
      store = support.open(support.path())
      state, texts = assert(store:kv("t", { format = "json" })), assert(store:kv "t")
    end)

    it("keeps its other members", function()
      for _, member in ipairs(MEMBERS) do
        assert(texts:put("k", "[" .. member .. "]") and state:put("k", state:get "k"))
        assert.equal("[" .. member .. "]", texts:get "k")
      end
    end)

    it("has the digits of an integer that Lua would round", function()
      assert(texts:put("a", '{"id":' .. ID .. "}") and texts:put("b", "[1," .. NEXT_ID .. "]"))
      local a, b = state:get "a", state:get "b"
      assert.same({ ID, NEXT_ID }, { a.id, b[2] })
      table.remove(b, 1)
      a.id = b[1]
      assert(state:put("a", a) and state:put("b", b) and state:put("c", { a.id }))
      assert.same({ '{"id":' .. NEXT_ID .. "}", "[" .. NEXT_ID .. "]", '["' .. NEXT_ID .. '"]' },
        { texts:get "a", texts:get "b", texts:get "c" })
      assert(texts:put("a", "[1234567890123456789]"))
      assert.equal("1234567890123456789", tostring(state:get("a")[1]))
    end)

    it("keeps a string of digits beside such an integer a string", function()
      for text, edit in pairs {
        ['{"id":' .. ID .. ',"id_str":"' .. ID .. '"}'] = function(value) value.id = nil end,
        ["[" .. NEXT_ID .. ',"' .. ID .. '"]'] = function(value) table.remove(value, 1) end,
      } do
        local value = texts:put("k", text) and state:get "k"
        edit(value)
        assert(state:put("k", value))
        assert.matches('"' .. ID .. '".$', texts:get "k")
      end
    end)

    it("has no array with named members, and leaves slashes unescaped", function()
      assert.error_matches(function() state:put("k", { "tea", coupon = 1 }) end, "member coupon")
      local proxy = setmetatable({}, { __pairs = function() return next, { a = 1 } end })
      assert.error_matches(function() state:put("k", proxy) end, "__pairs")
      local class = setmetatable({}, { __index = function(_, name) assert(name ~= "__pairs") end })
      assert(state:put("array", setmetatable({ 1, 2 }, class)))
      assert(state:put("k", { "a/b\\/" }))
      assert.equal('["a/b\\\\/"]', texts:get "k")
    end)

    it("keeps the digits of a fraction that has moved, and rejects invalid numbers", function()
      assert(texts:put("k", "[1,1234567890.123456789012,2.0]"))
      local list = state:get "k"
      assert(table.remove(list, 1) and state:put("k", list))
      assert.equal("[1234567890.123456789012,2]", texts:get "k")
      local order = texts:put("k", '{"a":10.00,"b":9}') and state:get "k"
      order.a, order.b = nil, 10
      assert(state:put("k", order))
      assert.equal('{"b":10}', texts:get "k")
      for _, text in ipairs { "01234", "+49151", "[0x10]" } do
        assert(texts:put("k", text))
        assert.error_matches(function() state:get "k" end, "invalid number.*key")
      end
    end)

    it("rejects a float that may be a rounded id, whatever was read before", function()
      for _, number in ipairs { 2 ^ 53, -2 ^ 57, 2 ^ 64 } do
        assert.error_matches(function() state:put("k", { number }) end, "exactly")
      end
      decode("1" .. ("0"):rep(29) .. "1")
      assert(state:put("k", { 1e30, 2 ^ 53 - 1 }))
    end)
  end)
end)
