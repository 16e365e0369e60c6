-- What the commands say about the policy script of an event topic.
local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

local LAST = 'return { key = function() return "keep", 1 end }'

describe("an event topic", function()
  local directory, store, topic

  local function sediment(line)
    local words = {}
    for word in (line .. " --store store"):gmatch "%S+" do words[#words + 1] = word end
    local stdout, stderr, status = scripts.sediment(directory, (table.unpack or unpack)(words))
    assert.equal(0, status, stderr)
    return stdout .. stderr
  end

  before_each(function()
    support.now = os.time() * 1000 -- The command uses the real clock.
    directory, store = commands.begin()
    topic = assert(store:topic("events", {}))
    assert(store:policy("last", LAST))
  end)
  after_each(support.cleanup)

  describe("under a default script", function()
    before_each(function()
      assert(store:set_defaults { policy_script = "last" })
      for i = 1, 3 do assert(topic:append("k", tostring(i))) end
    end)

    it("has a limit only if the script has a segment function", function()
      assert.matches("no limit", sediment "topics")
      assert(store:policy("last", "return { segment = function() end }"))
      assert.matches("policy script", sediment "topics")
    end)

    it("loses no key in a dry run, unless that sets the script on the topic", function()
      commands.write('return { key = function() return "delete" end }', "last.lua")
      commands.write('return { other = { policy_script = "last.lua" } }', "topics.lua")
      assert.not_matches("would remove", sediment "policy last --dry-run")
      assert.matches("delete 0 keys", sediment "policy last last.lua --dry-run")
      assert.matches("delete 0 keys", sediment "apply topics.lua --dry-run")
      assert.matches("would remove 2 records", sediment "policy last --dry-run --topic events")
    end)

    it("gets it as its own script from apply", function()
      commands.write('return { events = { policy_script = "last" } }', "topics.lua")
      assert.matches("policy.script last %(store%) %-> last", sediment "apply topics.lua")
      assert.matches("nothing to change", sediment "apply topics.lua")
      assert.matches("policy script", sediment "topics")
    end)

    it("gets it from topics --set, with a warning", function()
      local output = sediment "topics events --set policy.script=last"
      assert.matches("%-> last.*may delete records", output)
      assert.equal("nothing to change\n", sediment "topics events --set policy.script=last")
    end)
  end)

  it("is explained as waiting for its own script", function()
    assert(topic:alter { policy_script = "last" } and topic:append("k", "v"))
    assert.matches("until the policy script removes them", sediment "explain events")
  end)

  it("does not have the offsets of removed records counted as records", function()
    assert(topic:alter { retention_ms = "1d" })
    for _, key in ipairs { "a", "a", "b" } do
      assert(topic:append(key, "v", { timestamp = support.now - 2 * 86400000 }))
    end
    assert(topic:erase "a")
    assert.matches("events: up to 3 records deleted", sediment "maintain")
  end)
end)
