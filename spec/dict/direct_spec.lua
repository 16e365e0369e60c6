-- The short paths of a dict, which LuaJIT takes on the system clock. A store with a clock of its
-- own has none, so it is the oracle.
local Dict = require "resty.sediment.dict"
local Random = require "lifecycle.random"
local core = require "sediment.core"
local sediment = require "sediment"
local support = require "support"

local VALUES = {
  "", "text", "a:b\0", ("x"):rep(8140), ("x"):rep(8160), ("x"):rep(9000), 0, -1 / math.huge, 7, -7,
  0.5, 999999999999999, 1e15, 2 ^ 53, math.huge, true, false,
}
local FOREIGN = {
  "", "n", "n:0:0:", "n:0:0:1x", "s:1e99:0:v", "x:0:0:v", "n:0:0:-0", "s:0:0",
  "n:0:0:-90817263", "n:0:0:1234567:9", "n:0:0:123/56789", "n:0:0:1234567\2009",
}
local STEPS = { 1, 1, 1, -3, 0, 0.5, 999999999999999 }

local function shown(...)
  local list = { n = select("#", ...), ... }
  for i = 1, list.n do list[i] = tostring(list[i]) end
  return list
end

-- The two stores read their clocks at different moments.
local function stored(store)
  local list = {}
  for _, key, value, timestamp, headers in store:topic("t"):records() do
    local function minutes(ms) return math.floor((ms - timestamp) / 60000 + 0.5) end
    local text = (value or "deleted"):gsub("^(%a:)(%d%d%d%d+):", function(kind, ms)
      return kind .. minutes(ms) .. ":"
    end)
    list[#list + 1] = { key, text, headers and minutes(headers[1][2]) }
  end
  return list
end

describe("a dict on the system clock", function()
  local path, store

  before_each(function()
    path = support.path()
    store = assert(sediment.open(path, { background = false }))
  end)
  after_each(function()
    store:close()
    support.cleanup()
  end)

  it("returns and logs what the general path does", function()
    local twin = support.open(nil, { clock = sediment.now })
    local options, random = { max_keys = 10, stale_ttl = 600 }, Random.new(52)
    local dict, oracle = assert(Dict.new(store, "t", options)), assert(Dict.new(twin, "t", options))
    for i = 1, 5000 do
      local key, choice = "k" .. random:int(1, 12), random:int(1, 20)
      local value, foreign = VALUES[random:int(1, #VALUES)], random:pick(FOREIGN)
      local step, init = random:pick(STEPS), ({ 0, 5, 0.5 })[random:int(1, 4)]
      local seconds, flags = random:pick { 0, 36000 }, random:pick { 0, 0, 9, -2 ^ 31 }
      local function call(each, its_store)
        if choice <= 4 then return each:set(key, value, seconds, flags) end
        if choice <= 10 then return each:get(key) end
        if choice <= 16 then return each:incr(key, step, init, init and seconds) end
        if choice <= 18 then return each:delete(key) end
        if choice == 19 then return each:rpush(key, "v") end
        return its_store:topic("t"):append(key, foreign)
      end
      assert.same(shown(call(oracle, twin)), shown(call(dict, store)), i)
    end
    assert.same(stored(twin), stored(store))
  end)

  it("hides an expired key, and starts its counter again", function()
    local dict = assert(Dict.new(store, "t"))
    assert(dict:set("s", "v", 0.01, 3) and dict:set("n", 5, 0.01, 3))
    core.sleep_ms(15)
    assert.same(shown(nil), shown(dict:get "s"))
    assert.same({ "v", 3, true }, { dict:get_stale "s" })
    assert.same({ nil, "not found" }, { dict:incr("n", 1) })
    assert.equal(1, dict:incr("n", 1, 0))
    assert.same(shown(1), shown(dict:get "n"))
    assert.equal(0, dict:ttl "n")
  end)

  it("reports a value that is too large, a recreated topic and a closed store", function()
    local dict = assert(Dict.new(store, "t"))
    assert(dict:set("k", 1) and store:topic("t"):alter { max_message_bytes = 200 })
    assert.same({ false, "no memory", false }, { dict:set("k", ("v"):rep(200)) })
    assert(store:delete_topic "t")
    assert.is_nil(dict:get "k")
    assert.equal(1, dict:incr("k", 1, 0))
    assert(store:close())
    for _, method in ipairs { "get", "set", "incr" } do
      local done, message = dict[method](dict, "k", 1)
      assert.is_falsy(done)
      assert.matches("closed", message)
    end
  end)

  it("does not serve the values of a store that has been removed", function()
    local dict = assert(Dict.new(store, "t"))
    assert(dict:set("session", "valid") and os.rename(path, path .. ".old"))
    assert(os.execute("cp -R " .. path .. ".old " .. path))
    for _, method in ipairs { "get", "set", "incr" } do
      local done, message = dict[method](dict, "n", 1, 0)
      assert.is_falsy(done)
      assert.matches("removed or replaced", message)
    end
    support.damaged()
  end)

  it("rejects a topic whose retention can delete keys, and leaves it as it is", function()
    local config = { cleanup_policy = "compact,delete", retention_ms = "7d" }
    local topic = assert(store:topic("t", config))
    local _, message, code = Dict.new(store, "t")
    assert.matches("retention can delete live keys of topic 't'", message)
    assert.same({ "policy", "none" }, { code, topic:config().kind })
  end)

  it("loses no increment of processes that contend, while its file is rewritten", function()
    local WRITER = [[
      local store = assert(require("sediment").open(arg[1]))
      local dict = assert(require("resty.sediment.dict").new(store, "t"))
      for i = 1, 20000 do
        assert(dict:incr("n" .. i % 4, 1, 0, 3600))
        assert(dict:set("own" .. arg[2], i .. ("x"):rep(99)))
        assert(dict:get("own" .. arg[2]) == i .. ("x"):rep(99))
      end
      assert(store:close())
    ]]
    local dict, pipes = assert(Dict.new(store, "t")), {}
    for i = 1, 3 do pipes[i] = support.launch(path .. "/../writer" .. i, WRITER, path, i) end
    for i = 1, 3 do assert.equal("status 0\n", pipes[i]:read "*a") end
    for i = 0, 3 do assert.equal(15000, dict:get("n" .. i)) end
  end)
end)
