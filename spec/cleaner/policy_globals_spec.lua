-- A policy script that reads an undefined global fails, and deletes nothing.
local commands = require "commands"
local fixture = require "cleaner.policy_fixture"
local scripts = require "scripts"
local support = require "support"

local RECORDS = "a=closed b=open c=open c=late"

local function filled(script, config)
  local topic, store = fixture.scripted(script, config)
  fixture.segment(topic, RECORDS)
  return topic, store
end

local function on_key(body) return "return { key = function(k) " .. body .. " end }" end

describe("an undefined global in a policy script", function()
  after_each(support.cleanup)

  for body, name in pairs {
    ["if k:value() ~= open then return 'delete' end"] = "open",
    ["if k:value() == 'closed' or k:value() ~= open then return 'delete' end"] = "open",
    ["if k.key ~= b then return 'delete' end"] = "b",
    ["return k.key == 'b' and keep or 'delete'"] = "keep",
    ["return 'keep', VERSIONS or 1"] = "VERSIONS",
    ["if not DEBUG then return 'delete' end"] = "DEBUG",
    ["seen = (seen or 0) + 1 return 'delete'"] = "seen",
    ["if not os then return 'delete' end"] = "os",
  } do
    it("fails the whole compaction: " .. body, function()
      local topic = filled(on_key(body))
      local _, message, code = topic:compact { force = true }
      assert.equal("policy", code)
      assert.matches(("p:1: '%s' is not defined"):format(name), message, 1, true)
      assert.equal(RECORDS, fixture.words(topic))
    end)
  end

  it("fails a retention", function()
    local script = "return { segment = function(s) if s.state == dirty then return 'keep' end end }"
    local topic = filled(script, { cleanup_policy = "delete", retention_ms = 1 })
    support.now = support.now + 1000
    assert.equal("policy", select(3, topic:retain()))
    assert.equal(RECORDS, fixture.words(topic))
  end)

  it("has its equal in a misspelt field of the argument", function()
    for field, script in pairs {
      timestmap = on_key "if k:value() == 'closed' or not k.timestmap then return 'delete' end",
      szie = "return { segment = function(s) if not s.szie then return 'delete' end end }",
    } do
      local topic = filled(script)
      assert.matches("p:1: .* has no field '" .. field, select(2, topic:compact { force = true }))
      assert.equal(RECORDS, fixture.words(topic))
    end
  end)

  it("rejects a script that reads it while it loads", function()
    local _, message, code = support.open():policy("p", "local n = N " .. on_key "")
    assert.equal("policy", code)
    assert.matches("p:1: 'N' is not defined", message)
  end)

  it("is defined once it was assigned, even as nil", function()
    local topic = filled("local DEBUG last = nil " .. on_key [[
      local previous = last
      last = k:value() ~= "closed" and k.key or nil
      if not (DEBUG or previous or last) then return "delete" end]])
    assert.equal(1, fixture.clean(topic).expired)
  end)

  it("fails a dry run, until the script is corrected", function()
    local directory, store = commands.begin()
    assert(assert(store:kv "t"):put("a", "open"))
    local function try(word)
      commands.write(on_key("if k:value() ~= " .. word .. " then return 'delete' end"), "p.lua")
      return scripts.sediment(directory, "policy", "p", "p.lua", "-n", "--topic=t", "--store=store")
    end
    local output, errors, status = try "open"
    assert.equal(1, status)
    assert.matches("'open' is not defined", output .. errors)
    assert.equal(0, select(3, try "'open'"))
  end)
end)
