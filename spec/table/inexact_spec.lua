-- Values that a table cannot store exactly: each is repaired, rejected or reported.
local support = require "support"

local LONG, OTHER = "2.123456789012345678", "2.123456789012345679" -- one Lua number
local NEAR_100 = "100.000000000000000001"

it("the format json of the commands writes only UTF-8", function()
  local encode = require("sediment.format").new("value", "json").encode
  assert.equal('"ë"', encode '"ë"')
  assert.matches("not UTF%-8", select(2, encode '"\195"'))
end)

for _, kind in ipairs { "kv", "table" } do
  describe("a value in store:" .. kind, function()
    local store, texts, state, lines

    before_each(function()
      lines = {}
      local function log(line) lines[#lines + 1] = line end
      store = support.open(support.path(),
        { scheduler = { wait = error, spawn = error, log = log } })
      texts = assert(store:kv "t")
      state = assert(store[kind](store, "t", { format = "json" }))
    end)
    after_each(support.cleanup)

    local function read(key, text)
      assert(texts:put(key, text) and state:update())
      return (state:entry(key))
    end

    local function edited(text, edit)
      local value = read("k", text)
      assert(state:put("k", edit(value) or value))
      return texts:get "k"
    end

    local function shift(list) table.remove(list, 1) end

    local function assert_warning(pattern)
      assert.equal(1, #lines)
      assert.matches("topic 't': .*" .. pattern, lines[1])
    end

    it("keeps a long decimal that moves within its array", function()
      assert.equal("[" .. LONG .. "]", edited("[1," .. LONG .. "]", shift))
      assert.equal("[1," .. LONG .. "]", edited("[" .. LONG .. ",1]", table.sort))
      assert.same({}, lines)
    end)

    it("causes no warning if it is unchanged, or if its number has all its digits", function()
      for _, text in ipairs { "[" .. NEAR_100 .. "]", '{"a":' .. NEAR_100 .. "}" } do
        assert.equal(text, edited(text, function() end))
      end
      assert.equal("[0.1,1.5]", edited("[0.10000000000000001,1.500000000000000000]",
        function(list) return { list[1], list[2] } end))
      local other = read("other", "[" .. NEAR_100 .. "]")
      assert(state:put("k", { visits = 100 }) and other)
      assert.same({}, lines)
    end)

    for name, case in pairs {
      ["may be new"] = { "[1," .. NEAR_100 .. "]", shift, "[" .. NEAR_100 .. "]" },
      ["is new"] = { "[" .. NEAR_100 .. "]", function(list) list[2] = 100 end,
        "[" .. NEAR_100 .. ",100]" },
      ["equals a new member"] = { '{"a":1700000000123456.1}',
        function(row) row.a, row.b = nil, math.floor(row.a) end, '{"b":1700000000123456}' },
      ["has a twin"] = { "[" .. LONG .. "," .. OTHER .. "]", shift },
      ["has a short twin"] = { "[100," .. NEAR_100 .. "]", function(list) list[2] = 3 end,
        "[100,3]" },
    } do
      it("causes a warning if a long decimal " .. name, function()
        local text = edited(case[1], case[2])
        assert.equal(case[3] or text, text)
        assert_warning "decimal"
      end)
    end

    it("is unaffected by the numbers that another table has read", function()
      local other = assert(store:table("t", { format = "json" }))
      assert(texts:put("id", "[15000000000000000001,3000000000000000000000001," .. LONG .. "]"))
      local held = other:update() and other:get "id"
      local own = assert(store[kind](store, store:kv("u").name, { format = "json" }))
      assert(own:put("k", { 3e24, held[3] }))
      assert.same({}, lines)
      assert.error_matches(function() other:put("k", { 1.5e19 }) end, "exactly")
    end)

    local function assert_rejected(pattern, handle, value)
      assert.error_matches(function() handle:put("k", value) end, "#2 to 'put'.*" .. pattern)
      assert.is_nil(texts:get "k")
    end

    it("is rejected if its JSON is not UTF-8", function()
      assert(state:put("valid", { ["Zoë"] = "\0€" }))
      assert_rejected("UTF%-8", state, { name = ("Zoë"):sub(1, 3) })
    end)

    it("is rejected if it is a float that may be a rounded id", function()
      local plain = assert(store[kind](store, "t"))
      assert(plain:put("a", 2 ^ 53 - 1) and plain:put("a", 1e30))
      assert(plain:put("a", rawget(math, "maxinteger") or 1))
      assert_rejected("rounded", plain, 2 ^ 60)
    end)
  end)
end
