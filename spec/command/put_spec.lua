-- What only local stores show of `put` and `delete`; spec/contract/command.lua has the rest.
local commands = require "commands"
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("sediment put and delete", function()
  local directory, store

  before_each(function() directory, store = commands.begin() end)
  after_each(support.cleanup)

  local function sediment(...) return scripts.sediment(directory, ...) end
  local function put_from(file, ...)
    return scripts.shell(scripts.sediment_command(directory, "put", ...) .. " - 2>&1 < " .. file)
  end

  it("say what they create, once", function()
    local _, errors = support.succeeded(sediment("put", "t", "k", "v", "--store=new"))
    assert.matches("created the store new\n.*created the compacted topic 't'", errors)
    assert.same({ "", "", 0 }, { sediment("put", "--store=new", "--", "t", "k", "-1") })
    assert.equal("-1\n", (sediment("get", "t", "k", "--store=new")))
  end)

  it("make only a topic that they create a kv", function()
    assert(store:topic("log", { cleanup_policy = "compact" }))
    assert(store:policy("drop", 'return { segment = function() return "delete" end }'))
    local codes = {}
    for _, name in ipairs { "log", "new" } do
      support.succeeded(sediment("put", name, "k", "v", "--store=store"))
      support.succeeded(sediment("delete", name, "k", "other", "--store=store"))
      local topic = assert(store:topic(name, { policy_script = "drop" }))
      assert(topic:roll())
      codes[name] = select(3, topic:retain())
    end
    assert.same({ new = "policy" }, codes)
  end)

  it("do not take --store for a key", function()
    assert(store:kv "t":put("-1", 1))
    assert.equal(2, select(3, sediment("delete", "--store=store", "t", "--", "-1", "--store=b")))
    assert.equal("1", store:kv "t":get "-1")
  end)

  it("delay a task, but not the value", function()
    support.succeeded(sediment("put", "t", "k", "v", "--delay=1d", "--store=store"))
    assert.equal("v", store:kv "t":get "k")
    local queue = assert(store:queue("t", { group = "g", latest = true }))
    assert.equal("delayed", assert(queue:tasks())[1].state)
  end)

  it("store stdin byte for byte", function()
    local state = assert(store:kv "t")
    for _, value in ipairs { "\n", "-", ("é\0\255\r\n"):rep(20000) } do
      commands.write(value, "value")
      assert.equal("", put_from("value", "t", "k", "--store=store"))
      assert.equal(value, state:get "k")
    end
  end)

  it("create nothing if they are rejected", function()
    for _, place in ipairs { "--store=new", "--store=store" } do
      assert.equal(2, select(3, sediment("put", "a/b", "k", "v", place)))
      assert.equal(2, select(3, sediment("put", "__consumer_offsets", "k", "v", place)))
      assert.equal(2, select(3, sediment("put", "t", "k", "v", "--ttl=0", place)))
      assert.equal(1, select(3, sediment("delete", "t", "k", place)))
      assert.matches("too large", put_from("/dev/zero", "t", "k", place))
      assert.matches("stdin: ", put_from(".", "t", "k", place))
      assert.matches("stdin is empty", put_from("/dev/null", "t", "k", place))
    end
    assert.falsy(disk.exists(directory .. "/new"))
    assert.same({}, store:topics())
  end)

  it("update a shared table, and leave it ordered or unordered", function()
    for name, ordered in pairs { a = true, b = false } do
      local topic = assert(store:topic(name, { cleanup_policy = "compact" }))
      local state = assert(store:table(name, { shared = true, ordered = ordered }))
      support.succeeded(sediment("put", name, "k", "v", "--store=store"))
      assert.equal("v", state:get "k")
      support.succeeded(sediment("delete", name, "k", "--store=store"))
      assert.is_nil(state:get "k")
      assert.equal(ordered, core.map_open(topic):is_ordered())
    end
  end)

  it("take - as a value after --, where --stdin reads the input", function()
    local state = assert(store:kv "t")
    for _, words in ipairs { "-- t -k -", "t -- -k -", "--stdin t -- -k", "t k - --", "t k ''" } do
      local line = "echo in | (%s %s) 2>&1"
      local put = scripts.sediment_command(directory, "put", "--store=store")
      assert.equal("", scripts.shell(line:format(put, words)))
    end
    assert.equal("-k=- -k=- -k=in\n k=in\n k=", support.words(store:topic("t"):records()))
    assert.equal(2, select(3, sediment("put", "t", "k", "--store=store")))
    assert.equal(2, select(3, sediment("put", "t", "k", "v", "--stdin", "--store=store")))
    assert.equal("", state:get "k")
  end)

  it("advise -- for a negative number", function()
    local _, stderr, status = sediment("put", "--store=store", "t", "k", "-1")
    assert.matches("Error: unknown option '%-1'; write %-%- before [^\n]*\n$", stderr)
    assert.equal(2, status)
    assert.matches("'--store'", select(2, sediment("put", "t", "k", "v", "--stor")), 1, true)
  end)

  it("do not succeed if a key or value is taken for a request for help", function()
    for _, command in ipairs { "put", "delete", "get", "erase", "explain", "dump" } do
      for _, word in ipairs { "-hX3k9Q", "-qh" } do
        local output, _, status = sediment(command, "--store=store", "t", word)
        assert.same({ "", 2 }, { output, status })
      end
      for _, word in ipairs { "-h", "--help", "--version" } do
        support.succeeded(sediment(command, word))
        local is_write = command == "put" or command == "delete"
        assert.equal(is_write and 2 or 0, select(3, sediment(command, "t", word)))
      end
    end
  end)

  it("leave a newline, which incr names as the reason for its failure", function()
    commands.write("100\n", "value")
    put_from("value", "t", "k", "--store=store")
    assert.matches("newline", select(2, store:kv("t"):incr "k"))
  end)

  for _, words in ipairs { { "put", "t", "other", "v" }, { "delete", "t", "other" } } do
    it("run overdue compaction and expiry in " .. words[1], function()
      local state = assert(store:kv "t")
      assert(state:put("k", "old") and state:put("k", "new"))
      assert(state:put("e", "v", { ttl = "1ms" }))
      assert(store:close())
      support.succeeded(sediment(words[1], "--store=store", (unpack or table.unpack)(words, 2)))
      local log = support.words(support.open(directory .. "/store"):topic("t"):records())
      assert.matches("^k=new .* e%-$", log)
    end)
  end
end)
