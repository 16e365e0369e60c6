-- A dict's topic as the command and store:kv see it.
local Dict = require "resty.sediment.dict"
local Scheduler = require "sediment.scheduler"
local scripts = require "scripts"
local support = require "support"

describe("the topic of a dict", function()
  local path, store, dict, lines
  local log = Scheduler.log

  before_each(function()
    path, lines = support.path(), {}
    function Scheduler.log(_, line) lines[#lines + 1] = line end
    store = support.open(path)
    dict = assert(Dict.new(store, "d", { stale_ttl = 9e9 }))
  end)
  after_each(function()
    Scheduler.log = log
    support.cleanup()
  end)

  local function sediment(command, ...)
    return scripts.sediment("/", command, "--store", path, "d", ...)
  end

  it("has no expired key for get and dump", function()
    support.now = 1.5e12
    assert(dict:set("old", "v", 1) and dict:set("new", "v", 8e9) and dict:set("kept", "v"))
    local text, said, status = sediment("get", "old")
    assert.same({ "", 1 }, { text, status })
    assert.matches("expired at 2017", said)
    assert.matches("^s:%d+:0:v\n$", (sediment("get", "new")))
    assert.matches("^kept\t%S+\nnew\t%S+\n$", (sediment "dump"))
    dict:flush_all()
    assert.equal("", (sediment "dump"))
  end)

  it("is not written by put, unless that names a format", function()
    assert(dict:set("k", 1) and dict:set("gone", 1))
    local _, said, status = sediment("put", "k", "0")
    assert.same({ 1, 1 }, { status, (dict:get "k") })
    assert.matches("holds a shared dict", said)
    support.succeeded(sediment("put", "k", "n:0:0:5", "--value-format", "string"))
    assert.equal("sediment delete: deleted 1 key from d\n", (select(2, sediment("delete", "gone"))))
    assert.same({ 5 }, { dict:get "k", (dict:get "gone") })
  end)

  it("causes a warning in store:kv, unless that names a format", function()
    assert(dict:set("k", 1) and store:kv("d", { format = "string" }))
    assert(store:kv("other"):put("k", "n:2:0:1") and store:kv "other")
    assert.same({}, lines)
    assert(store:kv "d")
    assert.matches("topic 'd': it holds a shared dict", lines[1])
  end)

  it("causes a warning without a scheduler if retention can delete its keys", function()
    assert(store:topic("t", { cleanup_policy = "compact,delete" }) and Dict.new(store, "t"))
    assert.matches("retention can delete live keys of topic 't'", lines[1])
  end)
end)
