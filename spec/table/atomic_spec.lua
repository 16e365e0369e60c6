-- add, incr and expire.
local write = require "sediment.table.write"
local of = require "state"
local support = require "support"
local suspended = require "suspended"

local raised = support.raised

local function code_of(...) return select(3, ...) end

for kind, options in pairs {
  memory = {}, shared = { shared = true }, decoded = { decode = tostring },
  json = { format = "json" }, ["shared json"] = { shared = true, format = "json" },
} do
  describe("the atomic calls of a table (" .. kind .. ")", function()
    local path, store, topic, state
    before_each(function()
      path, store, topic = of.begin()
      state = assert(store:table("t", options))
    end)
    after_each(support.cleanup)

    it("add writes only if the key is not live", function()
      assert.same({ 0, 0 }, { state:add("a", 1, { ttl = "10ms" }) })
      assert.same({ nil, "key 'a' exists", "conflict" }, { state:add("a", 2) })
      assert(topic:append("b", "1"))
      assert.equal("conflict", code_of(state:add("b", 2)))
      support.now = support.now + 10
      assert(state:add("a", 3))
      assert.same({ 3, math.huge }, { tonumber(state:get "a"), state:ttl "a" })
    end)

    it("incr sets the ttl only at creation, and starts again after it", function()
      local window = { init = 10, ttl = "100ms" }
      assert.equal(11, state:incr("a", 1, window))
      support.now = support.now + 60
      assert.same({ 12, 7, 40 }, { state:incr "a", state:incr("a", -5, window), state:ttl "a" })
      support.now = support.now + 40
      assert.equal("not_found", code_of(state:incr "a"))
      assert.same({ 10.5, 100 }, { state:incr("a", 0.5, window), state:ttl "a" })
      assert.equal("11", tostring(state:incr("a", 0.5)))
      assert.equal("a=11 a=12 a=7 a=10.5 a=11", support.words(topic:records()))
    end)

    it("incr sees appends, and gives a key without a deadline none", function()
      assert(topic:append("a", "41"))
      assert.equal(42, state:incr("a", 1, { init = 0, ttl = "5ms" }))
      assert.equal(math.huge, state:ttl "a")
    end)

    it("incr changes nothing unless the value is a number and the sum exact", function()
      local texts = options.format and { '"5"', "[1]", "true" }
        or { "", "five", "0x10", "nan", "inf", " 5", "5 ", "1e", "5\0" }
      for _, text in ipairs(texts) do
        local offset = topic:append("a", text)
        assert.equal("invalid_record", code_of(state:incr("a", 1, { init = 0 })))
        assert.equal(offset + 1, topic:latest())
      end
      for _, text in ipairs { "9223372036854775807", "99999999999999999999", "1e30" } do
        local offset = topic:append("a", text)
        assert.equal("too_large", code_of(state:incr "a"))
        assert.equal(offset + 1, topic:latest())
      end
      assert(topic:append("a", "9007199254740990"))
      assert.equal(9007199254740991, state:incr "a")
    end)

    it("expire returns the offset with which a lock is renewed and released", function()
      local first = assert(state:add("a", 1, { ttl = "10ms" }))
      assert(topic:append("b", "1"))
      assert.same({ true, 2 }, { state:expire("a", "20ms", { if_offset = first }) })
      assert.same({ true, 3 }, { state:expire("a", false, { if_offset = 2 }) })
      assert.equal("conflict", code_of(state:delete("a", { if_offset = first })))
      assert(state:delete("a", { if_offset = 3 }))
    end)

    it("expire changes only the deadline", function()
      assert(topic:append("a", "[1.0, 2]", { ttl = "10ms", headers = { h = "v" } }))
      assert.is_true(state:expire("a", "1s"))
      assert.equal(1000, state:ttl "a")
      assert.is_true(state:expire("a", false, { sync = true }))
      assert.equal(math.huge, state:ttl "a")
      local last = support.collect(topic:records())[3]
      assert.equal("sediment.renewal", table.remove(last.headers)[1])
      assert.same({ "[1.0, 2]", { { "h", "v" } } }, { last.value, last.headers })
      assert(topic:append("a", "[3.0]", { ttl = "10ms" }) and state:expire("a", "1ms"))
      assert.equal("a=[3.0]", support.words(topic:records { from = 4 }))
      support.now = support.now + 1
      assert.equal("not_found", code_of(state:expire("a", "1h")))
    end)

    it("ttl = false overrides a deadline among the headers", function()
      local headers = { { "sediment.expires", "5" }, { "h", "v" }, { "sediment.expires", "6" } }
      assert(state:put("a", 1, { headers = headers, ttl = false }))
      assert(state:add("b", 1, { headers = { headers[1] }, ttl = math.huge }))
      assert(topic:append_batch({ { key = "c", value = 1, headers = headers } }, { ttl = false }))
      local records = support.collect(topic:records())
      assert.same({ { headers[2] }, nil, { headers[2] } },
        { records[1].headers, records[2].headers, records[3].headers })
      assert.same({ math.huge, math.huge }, { state:ttl "a", state:ttl "b" })
    end)

    it("follow a key after partitions were added", function()
      for i = 1, 8 do assert(state:incr(i, 1, { init = 0, ttl = "10ms" })) end
      assert(topic:alter { partitions = 4 })
      for i = 1, 8 do
        assert.equal(2, state:incr(i))
        assert(topic:append(i, "5", { timestamp = support.now + 1 }))
        assert.equal(6, state:incr(i))
        assert.equal(6, tonumber(assert(store:table("t", options)):get(i)))
      end
    end)

    it("repeat their decision if another writer comes between", function()
      local seen = {}
      assert(write.read_modify_write(state, "a", function(text)
        seen[#seen + 1] = text or "none"
        if #seen == 1 then assert(topic:append("a", "1")) end
        return "2"
      end))
      assert.same({ "none", "1" }, seen)
    end)

    it("fail on a read-only store and a deleted topic", function()
      assert(state:put("a", 1))
      local function codes(view)
        return {
          code_of(view:incr "a"), code_of(view:add("b", 1)), code_of(view:expire("a", "1ms")),
        }
      end
      local readonly = assert(support.open(path, { readonly = true }):table("t", options))
      assert.same({ "readonly", "readonly", "readonly" }, codes(readonly))
      assert(store:delete_topic "t")
      assert.same({ "unknown_topic", "unknown_topic", "unknown_topic" }, codes(state))
    end)
  end)
end

describe("the atomic calls", function()
  after_each(support.cleanup)

  it("raise usage errors at their caller", function()
    local state = assert(select(2, of.begin()):table "t")
    for pattern, call in pairs {
      ["#2 to 'incr' %(step"] = function() state:incr("a", "1") end,
      ["#2 to 'incr' %(step: finite"] = function() state:incr("a", 0 / 0) end,
      ["#3 to 'incr' %(init"] = function() state:incr("a", 1, { init = "0" }) end,
      ["#3 to 'incr' %(table of options"] = function() state:incr("a", 1, 0) end,
      ["unknown option 'tll'"] = function() state:incr("a", 1, { tll = 1 }) end,
      ["#2 to 'expire'"] = function() state:expire("a", 0) end,
      ["#2 to 'add'"] = function() state:add "a" end,
      ["'add' %(value"] = function() state:add("a", {}) end,
      ["unknown option 'if_offset'"] = function() state:add("a", 1, { if_offset = 1 }) end,
      ["#1 to 'ttl'"] = function() state:ttl() end,
    } do
      assert.matches("atomic_spec.lua:%d+: .*" .. pattern, raised(call))
    end
  end)

  it("count exactly across processes", function()
    local path, store = of.begin()
    local pipes = {}
    for i = 1, 4 do
      pipes[i] = support.launch(path .. "/../counter" .. i .. ".lua", [[
        local store = assert(require("sediment").open(..., { background = false }))
        local state = assert(store:table("t", { shared = select(2, ...) ~= "1" }))
        local won = 0
        for i = 1, 1000 do
          assert(state:incr("n", 1, { init = 0 }))
          if state:add("lock" .. i, "mine") then won = won + 1 end
        end
        print(won)
      ]], path, tostring(i))
    end
    local won = 0
    for _, pipe in ipairs(pipes) do won = won + tonumber(pipe:read "*l") end
    assert.same({ "4000", 1000 }, { assert(store:table "t"):get "n", won })
  end)

  it("work while a suspended process holds the table's lock", function()
    local path, store = of.begin()
    local state = assert(store:table("t", { shared = true }))
    local holder = suspended.in_table(path)
    finally(holder.kill)
    for i = 1, 3 do assert.equal(i, state:incr("n", 1, { init = 0, ttl = "10ms" })) end
    assert.equal("conflict", code_of(state:add("n", 1)))
    support.now = support.now + 10
    assert(state:add("n", 1))
  end)
end)
