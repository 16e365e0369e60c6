-- A command that keeps running says once that retention is overdue, and deletes nothing.
local commands = require "commands"
local core = require "sediment.core"
local disk = require "disk"
local overdue = require "sediment.command.store.overdue"
local scripts = require "scripts"
local support = require "support"

local NOTICE = "retention is overdue in topic 't'.*`sediment maintain`"

describe("overdue retention", function()
  local directory, store, topic
  before_each(function()
    directory, store = commands.begin()
    topic = commands.fill(3, { retention_ms = "7d" }) -- By the system's clock, these are years old.
    assert(topic:roll())
  end)
  after_each(support.cleanup)

  --- The notices of a command that runs for some minutes.
  local function notices()
    local real, now, list = core.monotonic_ms, 0, {}
    finally(function() core.monotonic_ms = real end)
    function core.monotonic_ms() return now end
    local function notify(message) list[#list + 1] = message end
    local check = overdue.watch(notify, directory .. "/store")
    check()
    assert.same({}, list)
    for _ = 1, 3 do
      now = now + 60000
      check()
    end
    core.monotonic_ms = real
    return list
  end

  it("is reported once", function()
    local list = notices()
    assert.equal(1, #list)
    assert.matches(NOTICE, list[1])
  end)

  it("is reported for a size limit, and beside compaction", function()
    local config = { cleanup_policy = "compact,delete", retention_ms = -1, retention_bytes = 0 }
    assert(topic:alter(config))
    assert.equal(1, #notices())
  end)

  for _, config in ipairs {
    { retention_ms = -1 }, { cleanup_policy = "compact" }, { retention_groups = "g" },
  } do
    it("is not reported if " .. next(config) .. " keeps the records", function()
      assert(topic:alter(config))
      assert.same({}, notices())
    end)
  end

  it("is not reported while a process maintains the store", function()
    assert(store:close())
    local pipe, pid = support.launch(directory .. "/program.lua", [[
      local store = assert(require("sediment").open(arg[1], {
        options = { log_initial_task_delay_ms = "1d" },
      }))
      print "open"
      io.flush()
      store:topic("t"):wait(3, 600000)]], directory .. "/store")
    assert.equal("open", pipe:read "*l")
    local reader = support.open(directory .. "/store", { readonly = true })
    repeat core.sleep_ms(10) until core.store_status(reader).maintained
    local list = notices()
    disk.run("kill " .. pid)
    assert.same({}, list)
  end)

  for _, line in ipairs {
    "run s.lua --follow --no-commit --quiet --store store", "cat t --follow --store store",
    "produce u pipe --store store", "copy --follow store t replica",
  } do
    it("is reported by sediment " .. line, function()
      commands.write(commands.COUNT)
      assert(store:topic("u", { retention_ms = "7d" }):append("k", "v"))
      assert.equal(0, disk.run(("mkfifo '%s/pipe'"):format(directory)))
      local idle_input, words = assert(io.open(directory .. "/pipe", "r+")), {}
      for word in line:gmatch "%S+" do words[#words + 1] = word end
      local pipe, pid = scripts.start_sediment(directory, (table.unpack or unpack)(words))
      local said
      repeat said = pipe:read "*l" until not said or said:find "overdue"
      local is_retained = store:topic("u"):earliest() == 1
      disk.run("kill " .. pid)
      local rest = pipe:read "*a"
      assert(pipe:close() and idle_input:close())
      assert.matches(NOTICE, said)
      assert.not_matches("overdue", rest)
      assert.equal(0, topic:earliest())
      assert.equal(words[1] == "produce", is_retained) -- It retains the topic that it writes.
    end)
  end
end)

describe("overdue compaction", function()
  local HOUR, WARNING = 3600000, "compaction is overdue in topic '(%w+)'; run `sediment maintain`"
  local directory, store
  after_each(support.cleanup)

  -- The topic t was written, and the store last maintained, that many hours ago.
  local function begin(hours, config)
    support.now = core.wall_ms() - hours * HOUR
    directory, store = commands.begin()
    assert(config and store:topic("t", config) or store:kv "t")
    support.now = support.now + 1
    assert(store:topic "t":append("k", "1") and store:topic "t":append("k", "2"))
  end

  local function warnings(...)
    assert(store:close())
    commands.write("k:3", "in")
    local _, stderr = support.succeeded(scripts.sediment(directory, ...))
    store = support.open(directory .. "/store")
    local names = {}
    for name in stderr:gmatch(WARNING) do names[#names + 1] = name end
    return table.concat(names, " ")
  end

  local function produce() return warnings("produce", "t", "in", "-K:", "--store=store") end

  it("is reported by produce after a day, which removes nothing", function()
    begin(24)
    assert.equal("", produce())
    begin(26)
    assert.equal("t", produce())
    assert.equal("k=1 k=2 k=3", support.words(store:topic "t":records()))
  end)

  it("is not reported if maintenance has run since the writes", function()
    begin(72)
    support.now = support.now + 1
    assert(store:maintain())
    assert.equal("", produce())
  end)

  it("is not reported before a roll is due, for another policy, or for old timestamps", function()
    begin(72, { cleanup_policy = "compact" })
    assert.equal("", produce())
    begin(72, { cleanup_policy = "compact,delete", max_compaction_lag_ms = "1h" })
    assert.equal("", produce())
    begin(0)
    assert(store:topic "t":append("k", "0", { timestamp = 1 }) and store:topic "t":roll())
    assert.equal("", produce())
  end)

  it("is reported by a single run for what it writes, which compacts only its own logs", function()
    begin(72)
    commands.write "return { group = 'g', views = { v = { from = 't', map = tostring } } }"
    local job = assert(store:job(directory .. "/s.lua"))
    assert(job:wait() and store:topic "t":append("k", "4") and job:wait() and job:close())
    local consumer = assert(store:consumer { group = "old", topics = { "t" } })
    for i = 1, 5000 do assert(consumer:commit { t = { [0] = 2 - i % 2 } }) end
    assert(consumer:close() and store:topic "t":append("k", "5"))
    assert.equal("v", warnings("run", "s.lua", "--store=store"))
    assert.equal(2, store:group "old".offsets.t[0].offset)
    assert.equal(3, #support.contents(store:topic "v", 0))
    local commits = store:topic "__consumer_offsets"
    assert(#support.contents(commits, 0) < commits:latest())
  end)
end)
