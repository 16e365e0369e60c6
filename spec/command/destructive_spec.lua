-- A destructive command says what it destroys.
local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("a destructive command", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(function() support.cleanup() end)

  local POLICY = "return { segment = function() return 'keep' end }"

  local function stderr(command, ...)
    local _, said, status = scripts.sediment(directory, command, "--store", "store", ...)
    assert.equal(0, status, said)
    return said
  end

  local function consumed()
    commands.fill(30)
    commands.write(commands.COUNT)
    commands.run()
  end

  it("reports a deleted topic", function()
    consumed()
    assert.matches("deleted topic 't' %(30 records, .*B, 1 partition%)",
      stderr("topics", "t", "--delete"))
    assert.matches("every consumer group", stderr("topics", "__consumer_offsets", "--delete"))
  end)

  it("reports the offsets of a deleted or moved group", function()
    consumed()
    assert.matches("group 's'.*t%-0@30", stderr("run", "s.lua", "--from", "earliest"))
    assert.matches("deleted group 's'.*t%-0@30", stderr("groups", "s", "--delete"))
  end)

  it("reports a replaced or deleted policy script", function()
    store:policy("p", POLICY)
    store:policy("unused", POLICY)
    commands.fill(30, { policy_script = "p" })
    commands.write(POLICY:gsub("keep", "delete"), "p.lua")
    commands.write "return { other = { policy_script = 'p.lua' } }"
    assert.matches("topic 't' %(30 records", stderr("apply", "s.lua", "--dry-run"))
    assert.matches("topic 't' %(30 records", stderr("policy", "p", "p.lua"))
    assert.matches("deleted policy script 'unused'", stderr("policy", "unused", "--delete"))
  end)

  it("reports a retention that is reset to the store's default", function()
    commands.fill(30, { retention_ms = -1 })
    assert(store:set_defaults { retention_ms = "7d" })
    commands.write "return { t = {} }"
    assert.matches("resetting retention.ms", stderr("apply", "s.lua", "--reset"))
  end)

  local COMPACT = { cleanup_policy = "compact" }
  for _, case in ipairs {
    { {}, "", "topic 't' %(30 records", "--delete" },
    { { retention_ms = -1 }, "t = { retention_ms = '1d' }", "retention.ms.*30 records now" },
    { { retention_ms = -1 }, "t = {}", "^$", "--reset" },
    { {}, "t = { retention_bytes = 10 }", "retention.bytes" },
    { {}, "t = { cleanup_policy = 'compact' }", "all but the latest record" },
    {
      { cleanup_policy = "compact", retention_ms = "7d" },
      "t = { cleanup_policy = 'compact,delete' }", "retention.ms.*30 records now",
    },
    { COMPACT, "t = {}", "cleanup.policy", "--reset" },
    { COMPACT, "t = { delete_retention_ms = 1 }", "tombstones" },
    { COMPACT, "t = { partitions = 2 }", "warning.*moves keys" },
    { { policy_script = "p" }, "t = { policy_script = '' }", "policy.script" },
    { { retention_ms = "7d" }, "t = { retention_ms = '30d', partitions = 2 }", "^$" },
    { COMPACT, "t = { retention_ms = 1, cleanup_policy = 'compact' }", "^$" },
  } do
    it(("apply { %s } reports %s"):format(case[2], case[3]), function()
      store:policy("p", POLICY)
      commands.fill(30, case[1])
      commands.write("return { " .. case[2] .. " }")
      assert.matches(case[3], stderr("apply", "s.lua", "--dry-run", case[4]))
      assert.matches(case[3], stderr("apply", "s.lua", case[4]))
    end)
  end
end)
