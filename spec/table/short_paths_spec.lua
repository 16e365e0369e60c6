-- The short paths of a kv against its general methods, which a kv with `decode` always takes.
local Random = require "lifecycle.random"
local core = require "sediment.core"
local sediment = require "sediment"
local short_paths = require "sediment.table.shared.short_paths"
local support = require "support"

local NIL, NAN = {}, 0 / 0
local KEYS = { "a", "b", "7", 7, 7.0, -0.0, 1e15, 2 ^ 60, 0.5, NAN, true, {}, NIL, "", "a\0b" }
local VALUES = { "5", "x", "", 5, -3.0, 0.25, 2 ^ 60, NAN, math.huge, true, false, {}, NIL }
local OPTIONS = {
  NIL, NIL, NIL, {}, { ttl = "1d" }, { ttl = 86400000 }, { ttl = false }, { ttl = 0 },
  { ttl = "soon" }, { ttl = NAN }, { ttl = {} }, { init = 0 }, { init = 3, ttl = "1d" },
  { init = "0" }, { init = NAN }, { init = math.huge }, { init = false }, { "ttl" }, { tll = 1 },
  { ["ttl\0"] = 1 }, { ttl = "1d", sync = false }, { init = 0, ttl = false }, false, "1d",
  setmetatable({}, { __index = { ttl = "1d", init = 9 } }), { if_offset = false },
}

describe("a finalizer that uses a kv", function()
  after_each(support.cleanup)

  it("changes no result of the call that it interrupts", function()
    local store, random, wrong = support.open(), Random.new(1), 0
    local a, b = assert(store:kv "a"), assert(store:kv "b")
    assert(a:put("k", "A") and a:put("other", "B") and b:put("k", "B") and b:put("n", 1e6))
    local is_running = true
    local function finalize()
      if not is_running then return end
      assert(b:get "k" and a:get "other" and b:incr("n", 1))
    end
    local newproxy = rawget(_G, "newproxy")
    local keys, count = { "k", "missing", "missing" }, 0
    for i = 1, newproxy and 60000 or 2000 do
      if i % 10 == 0 and newproxy then getmetatable(newproxy(true)).__gc = finalize end
      if i % 10 == 0 and not newproxy then setmetatable({}, { __gc = finalize }) end
      local key = keys[random:int(1, #keys)]
      if (a:get(key) or "A") ~= "A" then wrong = wrong + 1 end
      count = count + 1
      if a:incr("n", 1, { init = 0 }) ~= count then wrong = wrong + 1 end
    end
    is_running = false
    assert.equal(0, wrong)
  end)
end)

local function pick(random, list)
  local item = list[random:int(1, #list)]
  if item == NIL then return nil end
  return item
end

local function shown(...)
  local words = {}
  for i = 1, select("#", ...) do words[i] = tostring((select(i, ...))) end
  return table.concat(words, " ")
end

for _, clock in ipairs { false, function() return 1800000000000 end } do
  describe("a kv on " .. (clock and "an injected" or "the system") .. " clock", function()
    local short, general

    local function open(options)
      local settings = { background = false, clock = clock or nil }
      local store = assert(sediment.open(support.path(), settings))
      return { store = store, kv = assert(store:kv("t", options)), topic = store:topic "t" }
    end

    before_each(function()
      short, general = open(), open { decode = function(value) return value end }
      general.kv.direct = false
    end)
    after_each(function()
      short.store:close()
      general.store:close()
      support.cleanup()
    end)

    local function same(f) assert.equal(shown(pcall(f, general)), shown(pcall(f, short))) end

    it("returns, raises and logs the same for any arguments", function()
      local random = Random.new(67)
      for _ = 1, 6000 do
        local method = random:pick { "get", "put", "put", "incr", "incr", "add", "add" }
        local key, value, options = pick(random, KEYS), pick(random, VALUES), pick(random, OPTIONS)
        if method == "add" and random:int(1, 2) == 1 then
          same(function(s) return s.kv:delete(key) end)
        end
        if random:int(1, 40) == 1 then same(function(s) return s.topic:append("7", nil) end) end
        same(function(s) return (shown(s.kv[method](s.kv, key, value, options))) end)
        same(function(s) return s.kv:ttl(key) == math.huge end)
      end
      same(function(s) return support.words(s.topic:records()) end)
      assert.is_true(short.topic:latest() > 200)
    end)

    it("does the same with JSON values", function()
      assert(short.store:close() and general.store:close())
      short = open { format = "json" }
      local disabled = stub(short_paths, "choose")
      general = open { format = "json" }
      disabled:revert()
      local random = Random.new(78)
      for _ = 1, 3000 do
        local key, value, options = pick(random, KEYS), pick(random, VALUES), pick(random, OPTIONS)
        if random:int(1, 20) == 1 then same(function(s) return s.topic:append("7", "{x") end) end
        same(function(s)
          local found = s.kv:get(key)
          return type(found) == "table" and "a table" or found
        end)
        local method = random:pick { "put", "add", "delete" }
        if method == "delete" then value = nil end
        same(function(s) return (shown(s.kv[method](s.kv, key, value, options))) end)
        same(function(s) return s.kv:ttl(key) == math.huge end)
      end
      same(function(s) return support.words(s.topic:records()) end)
      assert.is_true(short.topic:latest() > 200)
    end)

    it("rejects another receiver, and use after close", function()
      for _, method in ipairs { "get", "put", "add", "incr" } do
        assert.matches("':'", support.raised(short.kv[method], "k", 1))
      end
      for i = 1, 9 do assert(short.kv:put(i, "1")) end
      local step = short.kv:range()
      assert.same({ "1", "2" }, { (step()), (step()) })
      assert(short.store:close())
      for _, f in ipairs { step, short.kv.get, short.kv.put, short.kv.add, short.kv.incr } do
        assert.matches("use after close", support.raised(f, short.kv, "1", 1))
      end
    end)

    it("adds a key once in several partitions, and accepts that offset as a condition", function()
      for _, s in ipairs { short, general } do assert(s.topic:alter { partitions = 3 }) end
      local random = Random.new(125)
      for _ = 1, 1500 do
        local key, p, choice = "k" .. random:int(1, 30), random:int(0, 2), random:int(1, 4)
        same(function(s)
          if choice == 1 then return s.kv:delete(key) ~= nil end
          if choice == 2 then return s.topic:append(key, nil, { partition = p, timestamp = 1 }) end
          local offset, where, code = s.kv:add(key, "v")
          if not offset or choice == 3 then return offset, where, code, s.kv:get(key) end
          return offset, where, s.kv:delete(key, { if_offset = offset })
        end)
      end
    end)

    it("skips the keys of a range that `decode` drops, and continues after its error", function()
      local function decode(value)
        if value == "bad" then error("bad value", 0) end
        if value == "later" then coroutine.yield "yielded" end
        return value ~= "hidden" and value or nil
      end
      for _, s in ipairs { short, general } do
        for i, value in ipairs { "hidden", "a", "bad", "later", "hidden", "hidden", "b", "c" } do
          assert(s.kv:put(i, value))
        end
        s.kv = assert(s.store:kv("t", { decode = decode }))
        s.kv.direct = s == short and s.kv.direct
        local step, seen = s.kv:range { limit = 3 }, {}
        local resume = coroutine.wrap(function()
          for i = 1, 6 do seen[i] = shown(pcall(step)) end
        end)
        assert.equal("yielded", resume())
        resume()
        assert.same({ "true 2 a", "false bad value", "true 4 later", "true 7 b", "true nil nil",
          "true nil nil" }, seen)
      end
    end)

    it("lists the same keys while the loop changes them", function()
      local function key(random) return ("%03d"):format(random:int(1, 400)) end
      local function change(s, random)
        local choice, k = random:int(1, 6), key(random)
        if choice == 1 then return s.kv:delete(k) end
        if choice == 2 then return s.topic:append(k, "appended") end
        if choice == 3 then return s.topic:append(k, "expired", {
          headers = { { "sediment.expires", ("%.0f"):format(core.now(s.store) - 1) } } })
        end
        return s.kv:put(k, "v" .. choice, { ttl = choice == 4 and "1d" })
      end
      local listed = 0
      for seed = 1, 40 do
        same(function(s)
          local random, words = Random.new(seed), {}
          for _ = 1, 50 do assert(change(s, random)) end
          local options = {
            from = seed % 3 == 0 and key(random) or nil, to = seed % 5 == 0 and key(random) or nil,
            reverse = seed % 2 == 0, limit = seed % 4 < 2 and random:int(1, 200) or nil,
          }
          for k, value in s.kv:range(options) do
            words[#words + 1] = k .. "=" .. value
            if random:int(1, 9) == 1 then assert(change(s, random)) end
          end
          listed = listed + #words
          return table.concat(words, " ")
        end)
      end
      assert.is_true(listed > 4000, listed)
    end)
  end)
end
