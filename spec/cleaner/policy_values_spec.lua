-- k:value() and k:json() in a policy script.
local core = require "sediment.core"
local fixture = require "cleaner.policy_fixture"
local sediment = require "sediment"
local support = require "support"

local clean, segment, words = fixture.clean, fixture.segment, fixture.words

local function script(body) return "return { key = function(k)\n" .. body .. "\nend }" end

local function scripted(body, config) return fixture.scripted(script(body), config) end

--- Returns the message of a compaction that must fail.
local function failure(topic)
  local report, message, code = topic:compact { force = true }
  assert.same({ nil, "policy" }, { report, code })
  return message
end

local function live_keys(topic)
  local values, keys = {}, {}
  for _, key, value in topic:records { partition = "all" } do values[key] = value end
  for key in pairs(values) do keys[#keys + 1] = key end
  table.sort(keys)
  return table.concat(keys, " ")
end

describe("a policy script that reads values", function()
  after_each(support.cleanup)

  it("sees the last one of each key, in a closed or the active segment", function()
    local topic = scripted 'if k:value() == "old" then return "delete" end return "keep", 2'
    segment(topic, "a=new b=old c=1 a=old c=2 b=new c=3 d=old e=new")
    assert(topic:append("d", "new") and topic:append("e", "old"))
    assert.equal(2, clean(topic).expired)
    assert.equal("b=old a=old c=2 b=new c=3 d=old e=new d=new e=old a- e-", words(topic))
  end)

  it("gets JSON in the same form on every Lua", function()
    local topic = scripted [[
      local value, message = k:json()
      if k.key ~= "row" then return assert(not value and not message) and nil end
      assert(value.none == nil and #value.list == 3 and value.no == false)
      assert(value.big == "-9007199254740993" and value.real == 1e300)
      assert(tostring(value.whole) == "2" and value.text == "\195\169\0")
      return "delete"]]
    assert(topic:append("gone", nil) and topic:append("null", " null "))
    assert(topic:append("row", [[{"none":null,"list":[1,null,3],"big":-9007199254740993,
      "real":1e300,"whole":2.0,"text":"\u00e9\u0000","no":false}]]))
    assert.equal(1, clean(topic).expired)
  end)

  it("gets nil and a message for text that is not JSON", function()
    local topic = scripted [[local value, message = k:json()
      if value == nil and message:find "^Expected" then return "delete" end]]
    local texts = { "", "text", '{"a":', "12\0rest", "{} x", "nan", "0x10", "007", "\255\254{\0" }
    for i, text in ipairs(texts) do assert(topic:append(i, text)) end
    assert.equal(#texts, clean(topic).expired)
  end)

  it("keeps only the keys whose value is oversized, too deep or of another shape", function()
    local topic = scripted('if k.tombstone or k:json().n < 1 then return end return "delete"',
      { partitions = 2, max_message_bytes = "20MiB" })
    for key, value in pairs {
      deep = ("["):rep(5000) .. ("]"):rep(5000), large = '"' .. ("x"):rep(9e6) .. '"',
      many = "[" .. ("[],"):rep(5e5) .. "[]]", shape = "{}", text = "oops",
    } do
      assert(topic:append(key, '{"n":1}') and topic:append(key, value))
      local padded = '{"n":1,"pad":"' .. ("x"):rep(1e6) .. '"}'
      for i = 1, 4 do assert(topic:append(key .. i, padded)) end
    end
    assert(topic:roll "all")
    assert.matches("^%d of %d+ keys are kept undecided.*t%-0, the key of offset", failure(topic))
    assert.equal("deep large many shape text", live_keys(topic))
    assert.equal(2, #support.collect(topic:records { key = "text" }))
    assert.equal(1, topic:erase("shape").tombstones)
  end)

  it("never takes such a value for text that is not JSON", function()
    local topic = scripted('if not k:json() then return "delete" end',
      { max_message_bytes = "20MiB" })
    assert(topic:append("deep", ("["):rep(1100) .. ("]"):rep(1100)))
    assert.matches("policy script p:2: the value is nested too deeply", failure(topic))
    assert(topic:append("deep", "[" .. ("{},"):rep(1e6) .. "0]"))
    assert.matches("limit of 8 MiB", failure(topic))
    assert.equal("deep", live_keys(topic))
  end)

  it("still deletes nothing if it fails before it has read one", function()
    local topic = scripted 'if k.key == "b" then error "no" end return k:value() and "delete"'
    segment(topic, "a=1 b=1 c=1")
    assert.matches("p:2: no", failure(topic))
    assert.equal("a=1 b=1 c=1", words(topic))
  end)

  it("fails if it uses a method as a field, or on another key", function()
    for _, test in ipairs {
      "not k.value", "k.value", 'k.value ~= "v"', "not k.json", "k.value()", "k:value() and k.json",
    } do
      local topic = scripted("if " .. test .. ' then return "delete" end')
      segment(topic, "a=v")
      assert.matches("policy script p:2: .*k:value%(%)", failure(topic))
      assert.equal("a=v", words(topic))
    end
    local topic = fixture.scripted("local first " .. script [[
      first = first or k if first:value() == "x" then return "delete" end]])
    segment(topic, "a=y b=x")
    assert.matches("the k of this call", failure(topic))
    assert.equal("a=y b=x", words(topic))
  end)

  it("explains a key on which it fails", function()
    local topic = scripted 'if k:json().n > 0 then return "delete" end'
    assert(topic:append("bad", "text") and topic:append("good", '{"n":1}'))
    local function run_of(key) return assert(topic:explain { key = key }).partitions[1].runs[1] end
    assert.is_nil(run_of("bad").not_before)
    assert.equal(support.now, run_of("good").not_before)
  end)

  it("keeps its interval in the background while a key fails, and reports that key", function()
    local options = { ["log.cleaner.backoff.ms"] = 10 }
    local store = assert(sediment.open(support.path(), { options = options }))
    finally(function() store:close() end)
    assert(store:policy("p", script 'if not k.tombstone and k:json().n then return "delete" end'))
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    assert(topic:append("bad", "text") and topic:alter { policy_script = "p" })
    while not fixture.stats(topic).uncleanable do core.sleep_ms(10) end
    assert(topic:append("good", '{"n":1}'))
    core.sleep_ms(1300) -- beyond the first back-off
    assert.same({ "bad good", "policy" }, { live_keys(topic), fixture.stats(topic).uncleanable })
    assert(topic:alter { policy_interval_ms = 1000 })
    assert.equal(3, topic:wait(2, 30000))
  end)
end)
