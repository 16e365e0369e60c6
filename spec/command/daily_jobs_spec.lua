local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("the command", function()
  local directory, store

  before_each(function()
    directory, store = commands.begin()
  end)
  after_each(support.cleanup)

  local function run(name, ...) return scripts.sediment(directory, name, "--store=store", ...) end
  local function output(...) return (support.succeeded(run(...))) end

  it("does the daily jobs on a new store", function() require "daily_jobs"(support.path(), "t") end)

  it("saves defaults, and warns of what they delete", function()
    commands.fill(3)
    assert.matches(
      "topic 't'.*deletes records",
      (select(2, run("defaults", "--set", "log.retention.hours=1")))
    )
    assert.equal('{"config":"retention.ms","value":3600000}\n', output("defaults", "--json"))
    output("topics", "t", "--set", "retention.ms=1h")
    assert.equal("", output("defaults", "--unset", "retention.ms"))
    assert.equal(3600000, store:topic("t"):config()["retention.ms"])
  end)

  it("does not move a group that has members", function()
    commands.fill(3)
    local consumer = store:consumer { group = "g", topics = { "t" } }
    assert.matches("active members", (select(2, run("groups", "g", "--seek", "latest", "-t", "t"))))
    assert.is_nil(consumer:committed "t")
  end)

  it("moves a group before removed tombstones, and still reports later ones", function()
    local topic = commands.fill(3, { cleanup_policy = "compact" })
    local function poll()
      local consumer = store:consumer { group = "g", topics = { "t" } }
      local records, _, code = consumer:poll()
      consumer:close()
      return code or #records
    end
    assert(topic:append("k1", nil) and topic:append("k2", "new"))
    support.purge(topic)
    assert.matches("tombstones", (select(2, run("groups", "g", "--seek=earliest", "-tt"))))
    assert.equal(2, poll())
    output("groups", "g", "--seek=3", "-tt")
    assert.equal(1, poll())
    assert(topic:append("k2", nil) and topic:append("k9", "new"))
    support.purge(topic)
    assert.equal("resync", poll())
  end)

  it("warns that moving a group does not move its checkpoint", function()
    commands.fill(3)
    commands.write("return { topics = { 't' }, checkpoint = true, on_record = type }", "g.lua")
    output("run", "g.lua")
    assert.matches("run %-%-from", (select(2, run("groups", "g", "--seek=0", "-tt"))))
    assert.equal("", (select(2, run("groups", "other", "--seek=0", "-tt"))))
  end)

  it("compacts, and lists segments and batches", function()
    commands.fill(30, { cleanup_policy = "compact", partitions = 2 }):append("k1", nil)
    assert.matches("pass %-%-roll", (select(2, run("compact", "t"))))
    assert.matches("3 of 31 records", output("compact", "t", "--roll"))
    assert.matches('"state":"clean"', output("segments", "t", "--json"))
    assert.matches("delete horizon", output("segments", "t", "--batches"))
  end)

  it("does not dump a past state that compaction has destroyed, also of a closed store", function()
    local topic = store:topic("t", { cleanup_policy = "compact" })
    assert(topic:append("k", "old", { timestamp = 1000 }) and topic:append("k", "new"))
    assert(topic:roll() and topic:compact() and store:close())
    local _, stderr, status = run("dump", "t", "--at", "2001-01-01")
    assert.matches("compaction may have removed", stderr)
    assert.equal(1, status)
  end)

  it("says that retention does not apply to a topic that is only compacted", function()
    commands.fill(3, { cleanup_policy = "compact", retention_ms = "1d" })
    assert.matches("cleanup.policy lacks delete", output("explain", "t", "--set=retention.ms=1"))
    assert.equal("", (select(2, run("topics", "t", "--unset", "retention.ms"))))
  end)

  it("lists a lagging group once per topic in the plan", function()
    local topic = commands.fill(0, { partitions = 3, retention_ms = -1, retention_bytes = 1 })
    for _, p in ipairs { 0, 1, 1, 2 } do
      assert(topic:append("k", "v", { partition = p }))
    end
    output("groups", "g", "--seek=earliest", "-tt")
    local _, count = output("plan"):gsub("Lag near retention", "")
    assert.equal(1, count)
    assert.matches("'g' on t%-1 .*%(and 2 more partitions%)", output "plan")
  end)

  it("imports a partition", function()
    assert.matches("imported t%-0", output("import", "t", (support.kafka_directory "compacted")))
    assert.is_true(store:topic("t"):latest() > 0)
  end)

  it("generates help, completion and a man page", function()
    local function printed(...) return (support.succeeded(scripts.sediment(directory, ...))) end
    assert.equal(printed("get", "--help"), printed("help", "get"))
    assert.matches("\n.SS erase\n.*abort\\%-open", printed("help", "--man"))
    local complete = "COMP_WORDS=(sediment get --hi); COMP_CWORD=2; _sediment; echo $COMPREPLY"
    complete = complete .. "\n" .. complete:gsub("get %-%-hi", "help du")
    commands.write(printed("completion", "bash") .. "\n" .. complete, "complete")
    assert.matches("compdef _sediment sediment", printed("completion", "zsh"))
    assert.equal("--history\ndump\n", scripts.shell("bash " .. directory .. "/complete"))
  end)
end)
