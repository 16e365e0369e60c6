local commands = require "commands"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"
local suspended = require "suspended"

describe("a shared table that is only read", function()
  local directory, store, topic, state

  before_each(function()
    directory, store = commands.begin()
    support.now = sediment.now()
    topic = assert(store:topic("kv", { cleanup_policy = "compact", partitions = 2 }))
    state = assert(store:table("kv", { shared = true }))
  end)
  after_each(support.cleanup)

  local function exits(expected, ...)
    local _, errors, status = scripts.sediment(directory, ...)
    assert.equal(expected, status, errors)
    assert.not_matches("lags", errors)
  end

  local function other_store()
    local other = support.open(directory .. "/other")
    local config = { cleanup_policy = "compact", partitions = 2 }
    assert(other:topic("kv", config):append("a", "1", { partition = 0 }))
    assert(other:close())
  end

  it("shows what produce appended before a bad row", function()
    assert(state:put("b", "old"))
    commands.write("a:1\nb:\nbad\n", "rows")
    exits(1, "produce", "kv", "rows", "-K:", "-Z", "--store=store")
    assert.same({ "1" }, { state:get "a", state:get "b" })
  end)

  for name, words in pairs {
    copy = { "copy", "other", "kv", "store" },
    ["a mirror"] = { "copy", "other", "kv", "store", "--source-id=x" },
    import = { "import", "kv", "other/kv-0", "--store=store" },
  } do
    it("shows the records of " .. name, function()
      other_store()
      exits(0, (unpack or table.unpack)(words))
      assert.equal("1", state:get "a")
    end)
  end

  for fields, status in pairs {
    ["on_record = copy"] = 0,
    ["on_record = copy, exactly_once = true"] = 0,
    ["on_record = error, dead_letter = 'kv'"] = 0,
    ["on_record = function(r) copy(r) error 'halfway' end"] = 1,
    ["on_record = function(r) copy(r) os.exit(3) end"] = 3,
  } do
    it("shows the output of a script with " .. fields, function()
      commands.fill(1)
      commands.write([[local out
        local function copy(r) assert(out:append(r.key, r.value)) end
        return { topics = { "t" }, init = function(_, s) out = s:topic "kv" end,]] .. fields .. "}")
      exits(status, "run", "s.lua", "--store=store")
      assert.equal("1", state:get "k1")
    end)
  end

  for _, words in ipairs { { "erase", "kv", "a" }, { "compact", "kv" }, { "maintain" } } do
    it("loses a key that " .. words[1] .. " deletes", function()
      assert(state:put("a", "1") and state:put("b", "2") and topic:roll())
      assert(store:policy("p", "return { key = function(k) return ({ a = 'delete' })[k.key] end }"))
      assert(words[1] == "erase" or topic:alter { policy_script = "p" })
      exits(0, words[1], "--store=store", (unpack or table.unpack)(words, 2))
      assert.same({ "2" }, { state:get "b", state:get "a" })
    end)
  end

  it("is not created by a command", function()
    commands.fill(1)
    commands.write(commands.COUNT)
    exits(0, "produce", "t", "s.lua", "--store=store")
    exits(0, "run", "s.lua", "--store=store")
    local files = scripts.shell("ls " .. scripts.quote(directory .. "/store"))
    assert.equal(1, select(2, files:gsub("%.shared\n", "")))
  end)

  --- Runs a command whose output goes to a pipe without a reader.
  local function into_closed_pipe(redirection, ...)
    local line = "cd %s && mkfifo p && exec 3<> p 4> p 3<&- && (%s) %s; echo $?"
    local command = scripts.sediment_command(directory, ...)
    line = line:format(scripts.quote(directory), command, redirection)
    assert.equal("141\n", scripts.shell(line))
  end

  for _, write in ipairs { "print 'x'", "io.write(('x'):rep(1e5))", "io.stderr:write 'x'" } do
    it("shows the output of a script that ends at a closed pipe in " .. write, function()
      commands.fill(1)
      commands.write([[local out
        return { topics = { "t" }, init = function(_, s) out = s:topic "kv" end,
          on_record = function() assert(out:append("a", "1")) ]] .. write .. " end }")
      into_closed_pipe(">&4 2>&4", "run", "s.lua", "--store=store")
      assert.equal("1", state:get "a")
      assert.is_nil(commands.committed())
    end)
  end

  for _, words in ipairs {
    { "erase", "kv", "b", "--store=store" }, { "import", "kv", "other/kv-0", "--store=store" },
    { "copy", "other", "kv", "store" }, { "copy", "other", "kv", "store", "--source-id=x" },
  } do
    it("is updated if a closed pipe ends " .. table.concat(words, " "), function()
      other_store()
      assert(words[1] ~= "erase" or topic:append("a", "1") and topic:append("b", "2"))
      into_closed_pipe(">&4 2>&4", (unpack or table.unpack)(words))
      assert.equal("1", state:get "a")
    end)
  end

  it("causes only a warning if it cannot be updated", function()
    local t = assert(store:topic("t", { cleanup_policy = "compact", partitions = 2 }))
    local idle = 1 - select(2, assert(t:append("hot", "x")))
    assert(t:append("k", "first", { partition = idle }))
    local holder = suspended.in_table(directory .. "/store")
    finally(holder.kill)
    assert(t:append("k", "unapplied", { partition = idle })) -- The holder may have applied its own.
    commands.write "return { topics = { 'kv' }, on_record = print }"
    local _, errors = support.succeeded(commands.run())
    assert.matches("warning: the shared table of 't' lags", errors)
  end)
end)
