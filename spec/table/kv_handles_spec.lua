-- Many handles of one kv, as in a program that calls store:kv for each request.
local core = require "sediment.core"
local disk = require "disk"
local retention = require "sediment.table.rules.retention"
local sediment = require "sediment"
local support = require "support"

local REQUESTS = [[
local path, is_readonly = arg[1], arg[2] == "readonly"
local function open() return assert(require("sediment").open(path, { readonly = is_readonly })) end
local store = open()
collectgarbage "stop"
local OPTIONS = {
  function() return {} end,
  function() return { format = "json" } end,
  function() return { ordered = false } end,
  function() return { decode = function(text) return text end } end,
  function() return { on_change = function() end } end,
}
for i = 1, 600 do
  local kv = assert((i % 2 == 0 and store or open()):kv("t", OPTIONS[i % #OPTIONS + 1]()))
  assert(tonumber(kv:get "k") == 1)
  assert(is_readonly or kv:put("other", ("1"):rep(8000)))
  if i % 3 == 0 then kv:close() end
end
print "done"
]]

describe("the handles of a kv", function()
  after_each(support.cleanup)

  for _, mode in ipairs { "writable", "readonly" } do
    it("share their descriptors, " .. mode, function()
      local path = support.path()
      assert(support.open(path):kv "t":put("k", 1))
      local command = disk.script(path .. ".lua", REQUESTS)
      disk.run(("ulimit -n 64; %s '%s' %s > '%s.out' 2>&1"):format(command, path, mode, path))
      assert.equal("done\n", disk.read(path .. ".out"))
    end)
  end

  it("are closed one by one, also with their stores", function()
    local path = support.path()
    local store, other = support.open(path), assert(sediment.open(path, { background = false }))
    local first, second = assert(other:kv "t"), assert(other:kv "t")
    local third = assert(store:kv "t")
    assert(first:put("a", "1") and first:close() and first:close())
    assert.equal("1", second:get "a")
    assert(other:topic("t"):append("b", "2") and second:get "b" and other:close())
    assert(third:put("c", "3"))
    assert.same({ "2", 3 }, { third:get "b", store:kv("t"):count() })
    assert.has_error(function() first:get "a" end)
  end)

  it("count their own changes", function()
    local store = support.open(support.path())
    local first = assert(store:kv "t")
    assert(first:put("a", "1"))
    local second = assert(store:kv "t")
    assert(store:topic("t"):append("b", "2"))
    assert.same({ 1, 1 }, { first:update(), second:update() })
    assert.same({ "log", "shared" }, { first:stats().origin, second:stats().origin })
  end)

  it("do not share the file of a deleted topic", function()
    local store = support.open(support.path())
    local old = assert(store:kv "t")
    assert(old:put("a", "1") and store:delete_topic "t")
    local new = assert(store:kv "t")
    assert(new:put("b", "2"))
    assert.same({ 1, "2", 1 }, { new:count(), old:get "b", old:count() })
  end)
end)

describe("a kv that is opened again", function()
  local path, store, kept

  -- The second open finds the topic as it will stay, so the later ones can use its plan.
  local function open_twice(name, options)
    assert(store:kv(name, options))
    kept = assert(store:kv(name, options))
    return kept
  end

  before_each(function() path, store = support.begin() end)
  after_each(support.cleanup)

  it("repeats no check for equal options, but is a handle of its own", function()
    local JSON, TEXT = { format = "json" }, { format = "string" }
    assert(open_twice("t", JSON):put("k", { n = 1 }))
    local text = assert(store:kv("t", TEXT))
    local checks = spy.on(retention, "check_none")
    local first, second = store:kv("t", { format = "json" }), store:kv("t", { format = "string" })
    checks:revert()
    assert.equal(0, #checks.calls)
    assert.same({ { n = 1 }, '{"n":1}' }, { first:get "k", second:get "k" })
    assert(kept:close() and first:close() and text:close())
    assert.same({ { n = 1 }, '{"n":1}' }, { store:kv("t", JSON):get "k", second:get "k" })
  end)

  it("notices that its table of options has changed", function()
    local options = { format = "json" }
    assert(open_twice("t", options):put("k", "v"))
    options.format = nil
    assert.equal('"v"', store:kv("t", options):get "k")
    options.formatt = "json"
    assert.matches("formatt", support.raised(store.kv, store, "t", options))
    assert.matches("table of options", support.raised(store.kv, store, "t", false))
  end)

  it("checks the configs that have changed", function()
    assert(open_twice("t"):put("k", '"v"'))
    local topic = assert(support.open(path):topic "t")
    assert(topic:alter { format = "json" })
    assert.equal("v", open_twice("t"):get "k")
    assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = "1d" })
    assert.equal("policy", select(3, store:kv "t"))
  end)

  it("checks them in a read-only store too", function()
    assert(store:kv("t"):put("k", '"v"'))
    local topic = assert(store:topic "t")
    store = support.open(path, { readonly = true })
    assert.equal('"v"', open_twice("t"):get "k")
    assert(topic:alter { format = "json" })
    assert.equal("v", store:kv("t"):get "k")
  end)

  it("creates a deleted topic again, and rejects one that is no table", function()
    assert(open_twice("t"):put("k", "v") and store:delete_topic "t")
    assert.equal(0, open_twice("t"):count())
    assert(store:delete_topic "t" and store:topic("t", {}))
    assert.equal("policy", select(3, store:kv "t"))
  end)

  it("has the records that were appended meanwhile, and new partitions", function()
    assert(open_twice("t"):put("a", "1"))
    assert(store:topic("t"):append("b", "2"))
    assert.equal(2, store:kv("t"):count())
    assert(store:topic("t"):alter { partitions = 2 })
    assert(open_twice("t"):put("c", "3", { partition = 1 }))
    assert.same({ 3, 1 }, { store:kv("t"):count(), store:kv("t"):offset(1) })
  end)

  it("is a view only while its topic has that status", function()
    assert(open_twice("t", { format = "json" }):put("k", 1))
    local function read() return store:view("t"):get "k" end
    assert.matches("has not been built", tostring(select(2, pcall(read))))
    assert(core.set_view_status(kept.topic, "ready"))
    local view = assert(store:view "t")
    assert.same({ 1, 1 }, { view:get "k", read() })
    assert(core.set_view_status(kept.topic, "removed"))
    assert.matches("no longer in its script", tostring(select(2, pcall(read))))
  end)

  it("can be used with its other handle in one transaction", function()
    local first, second = open_twice "t", assert(store:kv "t")
    assert(store:transaction(function(tx)
      tx:incr(first, "n", 1, { init = 0 })
      assert.equal(3, tx:incr(second, "n", 2))
    end))
    assert.same({ "3", "3" }, { first:get "n", second:get "n" })
  end)

  it("does not keep its store from being collected", function()
    local stores = setmetatable({}, { __mode = "k" })
    local function use()
      store = assert(sediment.open(path, { background = false }))
      stores[store] = open_twice("t"):put("k", "v")
      store, kept = nil, nil
    end
    use()
    for _ = 1, 3 do collectgarbage() end
    assert.is_nil(next(stores))
  end)
end)
