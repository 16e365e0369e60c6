-- sediment apply: the difference between a file of topics and a store, shown and made.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"
local plan = require "sediment.command.catalog.plan"

describe("sediment apply", function()
  local directory, store

  before_each(function()
    directory = support.foreign():gsub("/$", "")
  end)
  after_each(support.cleanup)

  local function write(text) disk.write(directory .. "/topics.lua", text) end
  local function apply(...) return scripts.sediment(directory, "apply", "topics.lua", "--store", "store", ...) end
  local function open()
    store = support.open(directory .. "/store")
    return store
  end

  local function says(expected, ...)
    local said, complaint, status = apply(...)
    assert.same({ expected, "", 0 }, { said, complaint, status })
  end

  local function warns(warning, expected, ...)
    local said, complaint, status = apply(...)
    assert.same({ expected, 0 }, { said, status })
    assert.matches("^sediment apply: warning: [^\n]*" .. warning .. "[^\n]*\n$", complaint)
  end

  local TWO = [[
    return {
      prices = { partitions = 3, cleanup_policy = "compact", retention_ms = "7d" },
      visits = { segment_bytes = "1MiB", ["min.cleanable.dirty.ratio"] = 0.25 },
    }]]
  local MADE = "+ prices: 3 partitions, cleanup.policy compact, retention.ms 604800000\n" ..
    "+ visits: 1 partition, min.cleanable.dirty.ratio 0.25, segment.bytes 1048576\n"

  it("makes what is missing, the store as well, and then finds nothing to do", function()
    write(TWO)
    says(MADE .. "2 topics to be made\n", "--dry-run")
    assert.equal(1, disk.run("test -e '" .. directory .. "/store'"))
    says(MADE .. "2 topics made\n")
    says "nothing to change\n"
    says("nothing to change\n", "--delete", "--reset")
    assert.same({ "prices", "visits" }, open():topics())
    assert.equal(3, store:topic("prices"):partitions())
    assert.equal(1048576, store:topic("visits"):config()["segment.bytes"])
    assert.equal("default", store:topic("visits"):describe()["retention.ms"].source)
  end)

  local function rejects(pattern)
    for _, flags in ipairs { {}, { "--dry-run" } } do
      local said, complaint, status = apply(flags[1])
      assert.same({ "", 1 }, { said, status })
      assert.matches(pattern, complaint)
    end
    assert.same({ "t" }, store:topics())
  end

  it("rejects configs that leave out a topic's own policy script", function()
    assert(open():policy("p", "return { key = function() end }"))
    local topic = assert(store:topic("t", { cleanup_policy = "compact", policy_script = "p" }))
    for _, configs in ipairs { "cleanup_policy = 'compact'", "partitions = 1" } do
      write(("return { a = {}, t = { %s } }"):format(configs))
      rejects 'policy_script = ""'
    end
    for _, configs in ipairs { "", "policy_script = 'p'" } do
      write(("return { t = { %s } }"):format(configs))
      support.succeeded(apply())
    end
    write "return { t = { cleanup_policy = 'compact' } }"
    support.succeeded(apply("--reset", "--dry-run"))
    support.succeeded(scripts.sediment(directory .. "/store", "topics", "t", "--set=segment.ms=1d"))
    assert.equal("p", topic:config()["policy.script"])
    write "return { t = { policy_script = '' } }"
    support.succeeded(apply())
    assert.equal("", topic:config()["policy.script"])
    write "return { t = { cleanup_policy = 'compact' } }"
    support.succeeded(apply())
  end)

  it("rejects a new retention that a topic's cleanup.policy would ignore", function()
    assert(open():topic("t", { cleanup_policy = "compact" }))
    write "return { a = {}, t = { retention_ms = '30d' } }"
    rejects "cleanup_policy"
    support.succeeded(apply "--reset")
    assert.equal("delete", store:topic("t"):config()["cleanup.policy"])
  end)

  it("accepts a byte order mark and any line ending, and rejects UTF-16 by name", function()
    for _, ending in ipairs { "\r", "\r\n" } do
      write("\239\187\191#!lua" .. ending .. "return { a = {} }")
      says("+ a: 1 partition\n1 topic to be made\n", "--dry-run")
    end
    write "\255\254r\0"
    assert.matches("UTF%-16", (select(2, apply())))
  end)

  it("creates a store on a fresh volume, but not among other files", function()
    write "return { a = {} }"
    disk.run("mkdir -p " .. directory .. "/store/lost+found")
    disk.write(directory .. "/store/notes", "")
    assert.equal(1, select(3, apply()))
    os.remove(directory .. "/store/notes")
    says("+ a: 1 partition\n1 topic to be made\n", "--dry-run")
    assert.same({ "lost+found" }, disk.list(directory .. "/store", ""))
    says "+ a: 1 partition\n1 topic made\n"
  end)

  it("changes what differs, and shows what it was and why", function()
    open():topic("prices", { partitions = 2, cleanup_policy = "compact", segment_bytes = 5000 })
    store:topic("visits", { segment_bytes = 1048576, min_cleanable_dirty_ratio = 0.25 })
    store:topic("old", {})
    write(TWO:gsub('"7d"', '"1d"') .. "")
    local difference = "~ prices: partitions 2 -> 3\n~ prices: retention.ms -1 (default) -> 86400000\n" ..
      "  prices: segment.bytes 5000 is not in the file\n  old is not in the file\n"
    warns("adding partitions", difference .. "1 topic to be changed\n", "--dry-run")
    assert.equal(2, store:topic("prices"):partitions())
    warns("adding partitions", difference .. "1 topic changed\n")
    assert.same({ 3, 86400000, 5000 }, { store:topic("prices"):partitions(), store:topic("prices"):config()["retention.ms"],
      store:topic("prices"):config()["segment.bytes"] })
    says "  prices: segment.bytes 5000 is not in the file\n  old is not in the file\nnothing to change\n"
  end)

  it("brings the policy scripts that lie beside the file", function()
    local function script(text) disk.write(directory .. "/sessions.lua", text) end
    write 'return { users = { cleanup_policy = "compact", policy_script = "sessions.lua" } }'
    script "return { key = function() return 'keep', 2 end }"
    local users = "+ users: 1 partition, cleanup.policy compact, policy.script sessions\n"
    says("+ policy script sessions\n" .. users .. "1 topic to be made, 1 policy script to be put there\n", "--dry-run")
    says("+ policy script sessions\n" .. users .. "1 topic made, 1 policy script put there\n")
    says "nothing to change\n"
    assert.equal("return { key = function() return 'keep', 2 end }", open():policy "sessions")
    assert.equal("sessions", store:topic("users"):config()["policy.script"])
    script "return { key = function() return 'keep', 3 end }"
    says "~ policy script sessions\n1 policy script replaced\n"
    assert.equal("return { key = function() return 'keep', 3 end }", store:policy "sessions")
    write 'return { users = { cleanup_policy = "compact", policy_script = "sessions" } }'
    says "nothing to change\n"
  end)

  it("refuses policy scripts that are none, before anything is changed", function()
    local function refused(part)
      local said, complaint, status = apply()
      assert.same({ "", 1 }, { said, status })
      assert.truthy(complaint:find(part, 1, true), complaint)
      assert.same({}, disk.exists(directory .. "/store/sediment.topics") and open():topics() or {})
    end
    write 'return { a = {}, users = { cleanup_policy = "compact", policy_script = "sessions.lua" } }'
    refused "sessions.lua: No such file"
    disk.write(directory .. "/sessions.lua", "return 5")
    refused "policy script 'sessions': it returns number"
    disk.write(directory .. "/sessions.lua", "return { key = function() end }")
    scripts.shell("mkdir '" .. directory .. "/other'")
    disk.write(directory .. "/other/sessions.lua", "return { segment = function() end }")
    write 'return { a = { policy_script = "other/sessions.lua" }, users = { policy_script = "sessions.lua" } }'
    refused "two different policy scripts have the name 'sessions'"
    write 'return { a = { policy_script = "nothing" } }'
    refused "there is no policy script 'nothing'"
  end)

  it("does not reset the configs that keep a job's dead letters", function()
    write [[return { topics = { "t", bad = { partitions = 2 } }, from = { "t" },
      dead_letter = "bad", on_record = function() end }]]
    support.succeeded(apply())
    says("nothing to change\n", "--reset")
  end)

  it("saves an unlimited retention, so that no later default replaces it", function()
    write "return { t = {} }"
    support.succeeded(apply())
    write "return { t = { retention_ms = -1 } }"
    says "~ t: retention.ms -1 (default) -> -1\n1 topic changed\n"
    says "nothing to change\n"
  end)

  it("leaves no store behind where it is refused", function()
    local function refused(part, text)
      write(text)
      local said, complaint, status = apply()
      assert.same({ "", 1 }, { said, status })
      assert.truthy(complaint:find(part, 1, true), complaint)
      assert.equal(1, disk.run("test -e '" .. directory .. "/store'"))
    end
    disk.write(directory .. "/keys.lua", "return { key = function() end }")
    disk.write(directory .. "/bad.lua", "return {")
    refused("there is no policy script 'nothing' yet", 'return { a = { policy_script = "nothing" } }')
    refused("bad.lua: policy script bad:1:", 'return { a = { policy_script = "bad.lua" } }')
    refused("topic '__consumer_offsets': the name is reserved for internal use", "return { __consumer_offsets = { partitions = 3 } }")
    open():topic("a", {})
    write 'return { a = { cleanup_policy = "compact", policy_script = "keys.lua" } }'
    says("+ policy script keys\n~ a: cleanup.policy delete (default) -> compact\n~ a: policy.script  (default) -> keys\n" ..
         "1 topic changed, 1 policy script put there\n")
  end)

  it("takes the topics of a table that has no more than those", function()
    write "return { topics = { a = {}, b = { partitions = 2 } } }"
    says "+ a: 1 partition\n+ b: 2 partitions\n2 topics made\n"
    write "return { topics = {} }"
    says "+ topics: 1 partition\n  a is not in the file\n  b is not in the file\n1 topic made\n"
  end)

  it("compares values as they work", function()
    open():topic("prices", { partitions = 3, cleanup_policy = "compact", retention_ms = 7 * 24 * 3600 * 1000 })
    write [[return { prices = { retention_ms = "168h", ["cleanup.policy"] = "compact", segment_bytes = "1GiB",
      flush_messages = "9223372036854775807", preallocate = false, min_cleanable_dirty_ratio = "0.5" } }]]
    says "nothing to change\n"
  end)

  it("deletes and resets what the file has not, when it is told to", function()
    open():topic("prices", { cleanup_policy = "compact", segment_bytes = 5000 })
    store:topic("old", {}):append("k", "v")
    store:consumer({ group = "g", topics = { "old" } }):commit { old = { [0] = 1 } }
    write 'return { prices = { cleanup_policy = "compact" } }'
    warns("deletes topic 'old'",
      "~ prices: segment.bytes 5000 -> the store's default\n- old\n1 topic changed, 1 topic deleted\n", "--delete", "--reset")
    assert.same({ "__consumer_offsets", "prices" }, store:topics())
    assert.equal("default", store:topic("prices"):describe()["segment.bytes"].source)
    says("nothing to change\n", "--delete", "--reset")
  end)

  it("refuses before it changes anything", function()
    open():topic("b", { partitions = 3 })
    local function refuses(text, expected)
      write(text)
      local said, complaint, status = apply()
      assert.same({ "", "sediment apply: " .. expected .. "\n", 1 }, { said, complaint, status })
      assert.same({ "b" }, store:topics())
    end
    refuses("return { a = {}, b = { partitions = 2 } }",
      "topic 'b' has 3 partitions; the count cannot be reduced to 2; nothing was changed")
    refuses("return { a = {}, b = { retention = 5 } }",
      "topics.lua: topic 'b': config 'retention': there is no topic config of that name; did you mean 'retention.ms' or 'retention.bytes'?")
    refuses("return { a = {}, b = { min_compaction_lag_ms = 5, max_compaction_lag_ms = 4 } }",
      "topics.lua: topic 'b': config 'min.compaction.lag.ms': 5 is more than max.compaction.lag.ms, 4")
    refuses("return { a = {}, b = 1 }", "topics.lua: topic 'b': a table of configs expected, got number")
    refuses("return { a = {}, 'b' }", "topics.lua: topic names must be strings, got a number")
    refuses("return", "topics.lua: must return a table, got nil")
    refuses("\nerror 'no'", "topics.lua:2: no")
    refuses("return { a = { partitions = 0 } }",
      "topics.lua: topic 'a': config 'partitions': 0 is outside [1, 100000]")
  end)

  it("says that a JSON or YAML file must be Lua", function()
    for name, text in pairs { ["t.json"] = '{"a": {}}', ["t.yaml"] = "a:\n  partitions: 2\n" } do
      disk.write(directory .. "/" .. name, text)
      local _, complaint, status = scripts.sediment(directory, "apply", name, "--store", "store")
      assert.matches(name .. ":%d: .*; the file must be Lua", complaint)
      assert.equal(1, status)
    end
    write "return {"
    assert.not_matches("must be Lua", (select(2, apply())))
  end)

  it("refuses what contradicts the store's topics or folders before it changes anything", function()
    open():topic("b", { max_compaction_lag_ms = 4 })
    disk.run("mkdir '" .. directory .. "/store/c-1'")
    local function refuses(text, expected, ...)
      write(text)
      local said, complaint, status = apply(...)
      assert.same({ "", 1 }, { said, status })
      assert.is_truthy(complaint:find(expected .. "; nothing was changed\n", 1, true), complaint)
      assert.same({ "b" }, store:topics())
    end
    for _, option in ipairs { "--dry-run", "--delete" } do
      refuses("return { a = {}, b = { min_compaction_lag_ms = 5 } }",
        "topic 'b': config 'min.compaction.lag.ms': 5 is more than max.compaction.lag.ms, 4", option)
      refuses("return { a = {}, c = { partitions = 2 } }",
        "store/c-1 exists but belongs to no topic of this store; move it away, or give the topic another name", option)
    end
    refuses("return { a = {}, b = { min_compaction_lag_ms = 5, segment_bytes = 10000 } }", "5 is more than max.compaction.lag.ms, 4")
    write "return { a = {}, b = { min_compaction_lag_ms = 5 } }"
    says("+ a: 1 partition\n~ b: max.compaction.lag.ms 4 -> the store's default\n~ b: min.compaction.lag.ms 0 (default) -> 5\n" ..
      "1 topic made, 1 topic changed\n", "--reset")
  end)

  it("makes no store for what it refuses", function()
    for name, expected in pairs { ["a/b"] = "topic name 'a/b': 1 to 249", [("x"):rep(250)] = "it has 250 characters",
                                  ["z\0"] = "topic name: a string without NUL" } do
      write(("return { a = {}, [%q] = {} }"):format(name))
      for _, option in ipairs { "--dry-run", "--delete" } do
        local said, complaint, status = apply(option)
        assert.same({ "", 1 }, { said, status })
        assert.is_truthy(complaint:find("sediment apply: topics.lua: ", 1, true), complaint)
        assert.is_truthy(complaint:find(expected, 1, true), complaint)
      end
    end
    assert.is_false(disk.exists(directory .. "/store"))
  end)

  it("tells which topic it failed at", function()
    local message = "there is no topic 'b'; create it with store:topic(name, {})"
    assert.same({ nil, message, "unknown_topic" },
      { plan.perform(open(), { kind = "alter", name = "b", set = {} }) })
  end)

  it("takes the topics of a script", function()
    write [[return { topics = { t = { retention_ms = "1d" } }, on_record = print }]]
    says "+ t: 1 partition, retention.ms 86400000\n1 topic made\n"
    write [[return { topics = { t = { retention_ms = "1d" }, "other" }, on_record = print, on_done = 1 }]]
    assert.equal(1, select(3, apply()))
  end)
end)
