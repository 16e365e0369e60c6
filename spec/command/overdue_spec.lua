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
    topic = commands.fill(3) -- By the system's clock, these are years old.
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
    "produce t pipe --store store", "copy --follow store t replica",
  } do
    it("is reported by sediment " .. line, function()
      commands.write(commands.COUNT)
      assert.equal(0, disk.run(("mkfifo '%s/pipe'"):format(directory)))
      local idle_input, words = assert(io.open(directory .. "/pipe", "r+")), {}
      for word in line:gmatch "%S+" do words[#words + 1] = word end
      local pipe, pid = scripts.start_sediment(directory, (table.unpack or unpack)(words))
      local said
      repeat said = pipe:read "*l" until not said or said:find "overdue"
      disk.run("kill " .. pid)
      local rest = pipe:read "*a"
      assert(pipe:close() and idle_input:close())
      assert.matches(NOTICE, said)
      assert.not_matches("overdue", rest)
      assert.equal(0, topic:earliest())
    end)
  end
end)
