-- `policy --dry-run`, and the same counts from `explain --set` and `apply --dry-run`.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local DAY = 86400000
local CLOSED = [[return { key = function(k)
  local order = k:json()
  if order and order.status == "closed" and k.age > 30 * 86400000 then return "delete" end
end }]]
local COUNTS = "The policy script would delete 7 keys %(8 records, %d+ B%), such as:\n"

describe("a policy script's dry run", function()
  local directory, store, topic

  local function sediment(line)
    local words = {}
    for word in (line .. " --store store"):gmatch "%S+" do words[#words + 1] = word end
    return scripts.sediment(directory, (table.unpack or unpack)(words))
  end

  local function try(script, options)
    commands.write(script, "closed.lua")
    return sediment("policy closed closed.lua --dry-run --topic orders " .. (options or ""))
  end

  local function add(key, status, days)
    local value = ('{"status":"%s"}'):format(status)
    assert(topic:append(key, value, { timestamp = support.now - days * DAY }))
  end

  before_each(function()
    support.now = os.time() * 1000 -- The command uses the real clock.
    directory, store = commands.begin()
    topic = assert(store:topic("orders", { cleanup_policy = "compact", segment_ms = "1000d" }))
    add("old\27[2J", "open", 50)
    add("old\27[2J", "closed", 40)
    for i = 1, 6 do add("old" .. i, "closed", 40) end
    add("recent", "closed", 10)
    add("open", "open", 40)
  end)
  after_each(support.cleanup)

  it("gives the same counts in every command, and writes nothing", function()
    assert(store:policy("saved", CLOSED) and store:close())
    commands.write('return { orders = { policy_script = "closed.lua" } }', "topics.lua")
    local before = disk.fingerprint(directory .. "/store")
    local output = support.succeeded(try(CLOSED))
    assert.matches(COUNTS .. "    old\\x1b%[2J\n    old1\n.-    old4\nNothing was changed", output)
    assert.matches(COUNTS, support.succeeded(sediment "explain orders --set policy.script=saved"))
    assert.matches(COUNTS, support.succeeded(sediment "apply topics.lua --dry-run"))
    assert.matches(COUNTS, support.succeeded(sediment "policy saved --dry-run --topic orders"))
    assert.equal(before, disk.fingerprint(directory .. "/store"))
    support.succeeded(sediment "apply topics.lua")
    assert.matches(COUNTS, support.succeeded(sediment "policy closed --dry-run"))
    assert.matches(" 7 keys deleted", (support.succeeded(sediment "maintain")))
  end)

  it("counts for the configs that apply would reset", function()
    assert(store:set_defaults { retention_ms = "7d" })
    assert(store:policy("closed", CLOSED))
    assert(topic:alter {
      policy_script = "closed", cleanup_policy = "compact,delete", retention_ms = -1,
    })
    assert(topic:roll())
    commands.write([[return { orders = {
      cleanup_policy = "compact,delete", policy_script = "closed", segment_ms = "1000d",
    } }]], "topics.lua")
    local output = support.succeeded(sediment "apply topics.lua --dry-run --reset")
    assert.matches("retention would delete 1 segment %(10 records.*delete 0 keys.*estimate", output)
  end)

  it("looks ahead, and then calls its counts an estimate", function()
    assert.matches("delete 8 keys.*is an estimate", support.succeeded(try(CLOSED, "--at +25d")))
    assert.matches('"keys":8,.*"orders"', support.succeeded(try(CLOSED, "--at +25d --json")))
    assert.same({ 2 }, { select(3, try(CLOSED, "--at 25d")) })
  end)

  it("says when the next maintenance can have other counts", function()
    local function estimate() return assert(topic:explain { script = CLOSED }).loss.estimate end
    assert.is_nil(estimate())
    assert(topic:alter { segment_ms = 1000 })
    support.now = support.now + 2000
    assert.is_nil(estimate()) -- The counts include what the due roll exposes.
    assert(topic:append("brief", "{}", { ttl = "1s" }))
    assert.matches("may expire", estimate())
  end)

  it("exits with 1 if the script fails, for all keys, for one, or in its next run", function()
    for pattern, script in pairs {
      ["Error: .*closed:2: .*lowr"] = "return { key = function(k)\n return k.key:lowr() end }",
      ["delete 9 keys.*1 key would be kept undecided.*closed:2: no"] = [[return { key = function(k)
        if k:value() and k.key == "bad" then error "no" end return "delete" end }]],
      ["delete 10 keys.*check k.tombstone.*closed:1: "] =
        [[return { key = function(k) return #k:value() > 0 and "delete" end }]],
    } do
      add("bad", "open", 1)
      local stdout, stderr, status = try(script)
      assert.matches(pattern, stdout)
      assert.same({ "sediment policy: the cleanup would fail; nothing was changed\n", 1 },
        { stderr, status })
      commands.write('return { orders = { policy_script = "closed.lua" } }', "topics.lua")
      assert.matches(pattern, (support.succeeded(sediment "apply topics.lua --dry-run")))
    end
  end)

  it("counts the segments of a script that keeps a state between its calls", function()
    for _ = 1, 3 do
      assert(topic:roll())
      add("open", "open", 1)
    end
    local script = [[local calls = 0
      return { segment = function() calls = calls + 1; return calls < 3 and "delete" or nil end }]]
    local loss = assert(topic:explain { script = script }).loss
    assert(store:policy("two", script) and topic:alter { policy_script = "two" })
    assert.same({ segments = 2, bytes = loss.bytes }, topic:retain())
    assert.same({ 2, 11 }, { loss.segments, loss.records })
  end)

  it("lists keys in the topic's format", function()
    local numbered = assert(store:topic("numbered", { key_format = "int64" }))
    assert(numbered:append(42, "v"))
    commands.write('return { key = function() return "delete" end }', "all.lua")
    local output = support.succeeded(sediment "policy all all.lua --dry-run --topic numbered")
    assert.matches("such as:\n    42\n", output)
  end)

  it("rejects what it cannot try", function()
    assert.matches("closed:1: ", (select(2, try "return {")))
    assert.equal("policy", select(3, topic:explain { script = "return {" }))
    assert.equal("too_large", select(3, topic:explain { script = ("-"):rep(70000) }))
    commands.write(CLOSED, "closed.lua")
    assert.matches("name one with %-%-topic", (select(2, sediment "policy closed closed.lua -n")))
    for _, line in ipairs { "policy --dry-run", "policy closed closed.lua --topic orders" } do
      assert.equal(2, select(3, sediment(line)))
    end
    assert.same({}, store:policies())
  end)
end)
