-- Many handles of one kv, as in a program that calls store:kv for each request.
local disk = require "disk"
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
